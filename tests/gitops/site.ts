// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with accounts and two free machines, for the steps of `gitops_test.ts`. @module */

import type { Enrolled } from "../../access/accounts/testing.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { createWorld, type World } from "../../lab/world.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ROOT } from "../../scripts/tree.ts";
import { type SecuredSite, startSecuredSite } from "../support/secured_cluster.ts";
import type { Connection } from "../support/secured_server.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { batutaCommand } from "../support/program.ts";

/** What a command printed and how it ended. */
interface Run {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

/** The server, its machines and an Admin's client. */
export interface Site {
  readonly server: SecuredSite;
  readonly world: World;
  readonly plane: EmulatedMachine;
  readonly worker: EmulatedMachine;
  readonly admin: Connection & Enrolled;
  /** Runs `batuta ctl` as the Admin. */
  ctl(args: string, input?: string): Promise<Run>;
  until(what: string, holds: () => unknown): Promise<void>;
  /** Waits until both machines are ready and have their configuration. */
  settle(): Promise<void>;
}

/** Starts the site, with further keys of the server configuration and options of the machines. */
export async function startPipeline(
  cleanup: AsyncDisposableStack,
  more = {},
  machine = {},
): Promise<Site> {
  const api = { bindAddress: "127.0.0.1:0", tls: { enabled: false } };
  const folder = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const server = cleanup.use(await startSecuredSite({ api, etcdBackup: { folder }, ...more }));
  const world = createWorld();
  const start = () =>
    cleanup.adopt(
      startMachine({ kernelArgs: server.kernelArgs, world, bindAddress: "127.0.0.1", ...machine }),
      (machine) => machine.close(),
    );
  const [plane, worker] = [start(), start()];
  for (const { uuid } of [plane, worker]) await untilInventoried(server.state, uuid);
  const admin = await server.as("ci", "Admin");
  const until = (what: string, holds: () => unknown) =>
    within(DEADLINE_MS, what, () => Boolean(holds()));
  const env = {
    BATUTA_ENDPOINT: server.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: admin.serviceKey,
    XDG_CONFIG_HOME: server.directory,
    NO_COLOR: "1",
  };
  return {
    server,
    world,
    plane,
    worker,
    admin,
    until,
    ctl: (args, input = "") => runCtl(args.split(" "), input, env),
    settle: () =>
      until("both machines are ready", () =>
        listResources(server.state, ClusterMachineStatus)
          .filter(({ spec }) => spec.ready && spec.configUpToDate).length === 2),
  };
}

/** Runs `batuta ctl` with an input. */
export async function runCtl(
  args: string[],
  input: string,
  env: Record<string, string>,
): Promise<Run> {
  const child = batutaCommand({
    args: ["ctl", ...args],
    cwd: ROOT,
    env,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  await new Blob([input]).stream().pipeTo(child.stdin);
  const { code, stdout, stderr } = await child.output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}
