// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A test fixture: a server with accounts and TLS, its machines, and the CLI tools that access them.
 *
 * @module
 */

import { match, notStrictEqual, strictEqual } from "node:assert/strict";
import { prepareLab } from "../../cli/lab/config.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { type Secured, startSecured } from "./secured_server.ts";
import { endChild } from "./child_process.ts";
import { createCluster, DEADLINE_MS, isReady, untilInventoried } from "./emulated_cluster.ts";
import { JOIN_TOKEN, kernelArgs, within } from "./server_process.ts";

/** The cluster "one" of three control planes and a worker, and two machines in maintenance. */
export interface Fleet extends AsyncDisposable {
  readonly server: Secured;
  readonly home: string;
  readonly machines: Readonly<
    Record<"first" | "second" | "third" | "worker" | "spare" | "dead", EmulatedMachine>
  >;
}

/** Starts the server and the machines, and waits until the cluster is ready. */
export async function startFleet(): Promise<Fleet> {
  await using cleanup = new AsyncDisposableStack();
  const { directory: home, document } = await prepareLab({
    state: "memory",
    logLevel: "error",
    download: false,
  });
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const factory = cleanup.adopt(await startImageFactory(), (factory) => factory.close());
  const lab = JSON.parse(document);
  const server = cleanup.use(
    await startSecured({
      ...lab,
      api: { bindAddress: "127.0.0.1:0" },
      auth: { enabled: true, breakGlass: true },
      siderolink: { ...lab.siderolink, initialJoinToken: JOIN_TOKEN },
      imageFactory: { baseUrl: factory.url, pxeBaseUrl: factory.url },
    }),
  );
  await Deno.writeTextFile(`${home}/ca.pem`, server.caPem ?? "");
  const options = {
    world: createWorld(Date.now),
    kernelArgs: kernelArgs(server.provisionPort),
    // Clients must be able to see a shutdown on a busy host too.
    pace: { stopMs: 2_500 },
  };
  let count = 0;
  const start = () =>
    cleanup.adopt(
      startMachine({ ...options, hardware: hardwareOf("fleet", ++count) }),
      (machine) => machine.close(),
    );
  const machines = {
    first: start(),
    second: start(),
    third: start(),
    worker: start(),
    spare: start(),
    dead: start(),
  };
  for (const { uuid } of Object.values(machines)) await untilInventoried(server.state, uuid);
  const { first, second, third, worker, dead } = machines;
  // Power off early: the server needs a minute to mark the machine as disconnected.
  await dead.powerOff();
  await createCluster(server.state, [first.uuid, second.uuid, third.uuid], [worker.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(server.state));
  const running = cleanup.move();
  return { server, home, machines, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

/** A running child process. */
export interface Running extends AsyncDisposable {
  /** Its exit code, and all that it printed. */
  readonly ended: Promise<{ code: number; text: string }>;
  until(pattern: RegExp): Promise<void>;
}

/** A CLI tool that runs as one user. Arguments are one space-separated string. */
export interface Program {
  start(args: string): Running;
  succeed(args: string): Promise<string>;
  fail(args: string, reason: RegExp): Promise<string>;
}

/** Runs a program in the fleet's directory with a user's key, or with none. */
export function programOf(
  { server, home }: Fleet,
  [name = "", ...leading]: readonly string[],
  serviceKey?: string,
): Program {
  const env = {
    HOME: home,
    DENO_DIR: Deno.env.get("DENO_DIR") ?? `${Deno.env.get("HOME")}/.cache/deno`,
    TALOSCONFIG: `${home}/talosconfig`,
    OMNICONFIG: `${home}/omniconfig`,
    OMNI_ENDPOINT: server.url,
    // omnictl has no flag for a CA file.
    ...(name.endsWith("omnictl") ? { SSL_CERT_FILE: `${home}/ca.pem` } : {}),
    ...(serviceKey === undefined ? {} : { OMNI_SERVICE_ACCOUNT_KEY: serviceKey }),
    BROWSER: "echo",
    NO_COLOR: "1",
  };
  const start = (line: string): Running => {
    const args = [...leading, ...line.split(" ")];
    const child = new Deno.Command(name, {
      args,
      env,
      cwd: home,
      signal: AbortSignal.timeout(DEADLINE_MS),
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    let text = "";
    const ended = Promise.all([
      child.status,
      ...[child.stdout, child.stderr].map(async (stream) => {
        for await (const part of stream.pipeThrough(new TextDecoderStream())) text += part;
      }),
    ]).then(([{ code }]) => ({ code, text }));
    return {
      ended,
      until: (pattern) =>
        within(DEADLINE_MS, line, () => pattern.test(text)).catch(() => match(text, pattern)),
      [Symbol.asyncDispose]: async () => void await Promise.all([endChild(child), ended]),
    };
  };
  return {
    start,
    succeed: async (args) => {
      const { code, text } = await start(args).ended;
      strictEqual(code, 0, `${args}: ${text}`);
      return text;
    },
    fail: async (args, reason) => {
      const { code, text } = await start(args).ended;
      match(text, reason);
      notStrictEqual(code, 0, `${args}: ${text}`);
      return text;
    },
  };
}
