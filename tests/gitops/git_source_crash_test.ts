// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Kills a server while it syncs a git source, which real `sshd` and `git http-backend` serve.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import { createRepository, HAS_SSHD, serveHttps, serveSsh } from "../../adapters/git/testing.ts";
import { createWorld } from "../../lab/world.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, TALOS_VERSION, within } from "../support/server_process.ts";

const CLASSES = 300;

function template(controlPlane: string, workers: readonly string[]): string {
  return `kind: Cluster
name: one
talos: {version: v${TALOS_VERSION}}
kubernetes: {version: v1.34.1}
---
kind: ControlPlane
machines: [${controlPlane}]
---
kind: Workers
machines: [${workers}]
`;
}

function classes(count: number, prefix: string): string {
  return Array.from(
    { length: count },
    (_, index) =>
      `metadata: {type: ${MachineClass.type}, id: ${prefix}${index}}\nspec: {matchlabels: [a]}\n`,
  ).join("---\n");
}

Deno.test("syncs survive a kill while fetching and while writing, and wipe only when confirmed", {
  ignore: !HAS_SSHD,
}, async () => {
  await using repository = await createRepository();
  await using ssh = await serveSsh(repository);
  await using https = await serveHttps(repository);
  await using server = await startServerProcess();
  const world = createWorld(() => Date.now());
  await using plane = startTestMachine(server, world);
  await using worker = startTestMachine(server, world);
  const { state, apiPort: port } = server;
  const dial = (signal: AbortSignal) => dialTcp({ hostname: "127.0.0.1", port, signal });
  using cleanup = new DisposableStack();
  const channel = cleanup.adopt(createChannel({ dial, authority: "test" }), (open) => open.close());
  const client = createClient(GitSourceService, channel);
  const statusOf = async (name: string) =>
    (await findResource(state, GitSourceStatus, name).catch(() => undefined))?.spec;
  for (const { uuid } of [plane, worker]) await untilInventoried(state, uuid);

  await repository.commit({ "ssh/classes.yaml": classes(1, "s"), "https/c.yaml": classes(1, "h") });
  const [code, output] = await ctl(
    server,
    ...["source", "create", "ssh", ssh.remote.url, "--path", "ssh", "--interval", "1h"],
    ...["--ssh-key", ssh.keyFile("user")],
  );
  equal(code, 0, output);
  match(output, /Host key: +ssh-ed25519 SHA256:[^]*Status: +Synced/);

  // The download of one source stalls, and the other source is writing, when the server is killed.
  const commit = await repository.commit({
    "ssh/classes.yaml": classes(CLASSES, "s"),
    "ssh/one.yaml": template(plane.uuid, [worker.uuid]),
  });
  const [fetching, killed] = [Promise.withResolvers<void>(), Promise.withResolvers<undefined>()];
  cleanup.defer(() => killed.resolve(undefined));
  https.intercept = ({ method }) =>
    method === "POST" ? (fetching.resolve(), killed.promise) : undefined;
  const { url, ca, password } = https.remote;
  const settings = { url, ca, path: "https", intervalSeconds: 5 };
  await client.add({ name: "https", settings, credentials: { password } });
  await fetching.promise;
  const interrupted = client.sync({ name: "ssh" }).catch(() => {});
  const deadlineMs = Date.now() + DEADLINE_MS;
  while (!await findResource(state, MachineClass, "s1")) ok(Date.now() < deadlineMs);
  await server.end("SIGKILL");
  killed.resolve(undefined);
  await interrupted;

  await server.start();
  for (const name of ["ssh", "https"]) {
    await within(
      DEADLINE_MS,
      `${name} is synced`,
      async () => (await statusOf(name))?.appliedCommit === commit,
    );
  }
  equal((await state.list(MachineClass)).length, CLASSES + 1);
  equal((await statusOf("ssh"))?.inventory.length, CLASSES + 1);
  await within(
    DEADLINE_MS,
    "the cluster is ready",
    async () => await isReady(state) && worker.view().stage === "running",
  );

  await repository.commit({
    "ssh/one.yaml": template(plane.uuid, []),
    "https/c.yaml": classes(2, "h"),
  });
  const { status } = await client.sync({ name: "ssh" }, { waitForReady: true });
  deepEqual([status?.code, worker.view().stage], ["GitConfirmationRequired", "running"]);
  match(status?.destructive.join() ?? "", /^one: .*[Ww]ipes 1 /);
  const confirmed = await ctl(
    server,
    "rollout",
    "approve",
    `source/ssh/${status?.confirmation}`,
  );
  equal(confirmed[0], 0, confirmed[1]);
  await within(DEADLINE_MS, "the worker is wiped", () => worker.view().stage === "maintenance");
  await within(
    DEADLINE_MS,
    "a poll finds the commit",
    async () => !!await findResource(state, MachineClass, "h1"),
  );
  const [, warning] = await ctl(server, "delete", "machineclass", "s0");
  match(warning, /warning: .* git source ssh manages/);
  ok(!server.logLines.some((line) => line.includes(password)));
});
