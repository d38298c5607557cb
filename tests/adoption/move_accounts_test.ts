// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Moves a cluster between servers that have accounts and different defaults. @module */

import assert from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import { writeSecrets } from "../../cli/ctl/adoption/secrets.ts";
import { moveCluster, type MoveOptions } from "../../cli/ctl/move/move.ts";
import { advance, findMove } from "../../cli/ctl/move/steps.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { AdvanceMoveRequest_Step as Step } from "../../proto/gen/batuta/move_pb.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { ClusterReleaseStatus } from "../../resources/release/cluster_release_status.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { CLUSTER, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { makeCluster, type SecuredSite, startSecuredSite } from "../support/secured_cluster.ts";
import type { Connection } from "../support/secured_server.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";

const VALUE = "a-write-only-value";
const ROLLED_BACK = "1.12.12";

function serverOf({ state, channel }: Connection, say = (_line: string) => {}) {
  return { state, channel, say, untilMs: Date.now() + DEADLINE_MS };
}

/** Runs the command until it ends or prints `until`, and returns its output and its error. */
async function move(
  from: Connection,
  to: Connection,
  { until, ...options }: Partial<MoveOptions> & { until?: string } = {},
): Promise<string> {
  const lines: string[] = [];
  const say = (line: string): void => {
    lines.push(line);
    if (until && line.includes(until)) throw new Error("interrupted");
  };
  const all = { to: "other", yes: true, timeout: "4m", ...options };
  await moveCluster(serverOf(from, say), serverOf(to, say), CLUSTER, all)
    .catch((error) => lines.push(`error: ${formatError(error)}`));
  return lines.join("\n");
}

function untilMovable(from: Connection, to: Connection): Promise<void> {
  const passes = async () => /can move/.test(await move(from, to, { dryRun: true }));
  return within(DEADLINE_MS, "it can move", passes);
}

async function recordRollback({ state }: SecuredSite): Promise<void> {
  const { owner } = peekResource(state, ClusterReleaseStatus, CLUSTER)?.metadata ?? {};
  const spec = { talos: { version: TALOS_VERSION, skipped: ROLLED_BACK } };
  await putResource(state, ClusterReleaseStatus, { id: CLUSTER, spec }, owner);
}

async function assertSecretsAreFixed({ channel }: Connection): Promise<void> {
  const [secrets, named] = [createClient(SecretService, channel), { cluster: CLUSTER, name: "a" }];
  await assert.rejects(secrets.set({ ...named, value: "would-be-lost" }), /is moving/);
  await assert.rejects(secrets.delete(named), /is moving/);
}

function untilAudited({ management }: Connection, step: string): Promise<void> {
  return within(DEADLINE_MS, `${step} is audited`, async () => {
    const parts = await Array.fromAsync(management.readAuditLog({}));
    const text = parts.map(({ auditLog }) => new TextDecoder().decode(auditLog)).join("\n");
    assert.doesNotMatch(text, new RegExp(`${VALUE}|jointoken=|bootstraptoken`));
    return text.split("\n").some((line) => line.includes(step) && line.includes("mover@"));
  });
}

Deno.test("a cluster moves between servers with accounts", async (t) => {
  const common = { compression: { download: false }, ui: { enabled: false } };
  await using east = await startSecuredSite(common, "https");
  await using west = await startSecuredSite(
    { ...common, risks: { deletionProtection: false } },
    "https",
  );
  const { kernelArgs } = east;
  const machine = startMachine({ kernelArgs, bindAddress: "127.0.0.1", pace: paceAt(100) });
  await using _ = { [Symbol.asyncDispose]: () => machine.close() };
  const a = await east.as("mover@serviceaccount.omni.sidero.dev", "Admin");
  const b = await west.as("mover@example.org", "Admin");
  await makeCluster(east, machine.uuid);
  await writeSecrets(a.channel, CLUSTER, new Map([["a", VALUE]]));
  await untilMovable(a, b);
  await recordRollback(east);
  const { bootId } = machine;
  await t.step("an Operator on either server starts nothing", async () => {
    assert.match(await move(await east.as("op@example.org", "Operator"), b), /^error: .*Admin/);
    assert.match(await move(a, await west.as("op@example.org", "Operator")), /^error: .*Admin/);
    assert.equal(await findMove(serverOf(a), CLUSTER), undefined);
  });
  await t.step("a dry run names the defaults that the cluster loses", async () => {
    assert.match(await move(a, b, { dryRun: true }), /^note: .*risks\.deletionProtection/m);
  });
  await t.step("neither server accepts a change of a secret halfway", async () => {
    assert.match(await move(a, b, { until: "stored on both" }), /interrupted$/);
    for (const each of [b, a]) await assertSecretsAreFixed(each);
  });
  await t.step("the move is audited, and keeps secrets and a rolled-back release", async () => {
    assert.match(await move(a, b), /is on other/);
    await untilAudited(a, "RELEASE");
    await untilAudited(b, "ACTIVATE");
    await untilMovable(b, a);
    assert.deepEqual(
      [east, west].map(({ state }) => peekResource(state, ConfigSecret, "one/a")?.spec.value),
      [undefined, VALUE],
    );
    const { talos } = peekResource(west.state, ClusterReleaseStatus, CLUSTER)?.spec ?? {};
    assert.equal(talos?.skipped, ROLLED_BACK);
  });
  await t.step("a move that leaves the cluster locked does not report success", async () => {
    assert.match(await move(b, a, { until: "has released" }), /interrupted$/);
    await advance(serverOf(a), await findMove(serverOf(a), CLUSTER) ?? assert.fail(), Step.FORGET);
    for (const _ of [1, 2]) assert.match(await move(b, a), /^error: .*cluster unlock one/m);
  });
  assert.equal(machine.bootId, bootId);
});
