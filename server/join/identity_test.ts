// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import type { MachineId } from "../../lib/base/ids.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { Secret } from "../../lib/base/redact.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { JoinRefusal, MachineReadmission } from "../../resources/link/admission.ts";
import { findIdentityDoubt } from "../../resources/link/identity.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { Link, LinkStatus, NodeUniqueToken } from "../../resources/link/link.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { acceptClaimant } from "./claimants.ts";
import { machineIdOf } from "./identity.ts";
import { createJoinPort } from "./join.ts";
import { createQuarantine, type QuarantineOptions } from "./quarantine.ts";
import { createJoinRefusals } from "./refusals.ts";

const X = "1d4f0c6e-0000-4000-8000-00000000000a" as MachineId;
const Y = "1d4f0c6e-0000-4000-8000-00000000000b" as MachineId;
const TOKEN = JSON.stringify({ Fingerprint: "f", Token: "node-token" });
const { signal } = new AbortController();

/** A server whose member X is connected with the key "first". */
async function startSite() {
  const state = await openState({ store: openMemoryStore() });
  await putResource(state, JoinToken, { id: "join", spec: {} });
  await putResource(state, MachineSetNode, { id: X, spec: {} });
  await putResource(state, NodeUniqueToken, { id: X, spec: { token: TOKEN } });
  const spec = { nodePublicKey: "first", nodeSubnet: "fdae::a/64", connected: true };
  await putResource(state, Link, { id: X, spec });
  const world = { isAlive: true, probes: 0, nowMs: Date.now() };
  const clock = { ...systemClock, nowMs: () => world.nowMs };
  const start = () =>
    createJoinPort({
      state,
      clock,
      monitor: { expect: () => {}, silentMs: () => 0, run: () => Promise.resolve() },
      rules: { reclaimAfterMs: 600_000, strict: false },
      serverPublicKey: "server-key",
      serverEndpoints: [],
      metrics: { countAdmission: () => {}, countRefusal: () => {}, countPersistenceMark: () => {} },
      refusals: createJoinRefusals(state, clock),
      audit: () => {},
      answers: () => Promise.resolve(++world.probes > 0 && world.isAlive),
      quarantine: createQuarantine({ clock, signal } as unknown as QuarantineOptions),
      random: secureRandom,
      log: silentLogger,
    });
  let port = start();
  const link = () => {
    const found = peekResource(state, Link, X);
    ok(found);
    return found;
  };
  return Object.assign(world, {
    state,
    link,
    restart: () => void (port = start()),
    reconcile: () => port.claimants.reconcile(X, signal, () => {}),
    /** Returns the machine's tunnel address, or the code of its refusal. */
    join: async (machineId: MachineId, publicKey: string, joinToken = "join") => {
      for (const id of [X, Y]) {
        await putResource(state, LinkStatus, { id, spec: { nodePublicKey: publicKey } });
      }
      return await port.join({
        machineId,
        publicKey,
        joinToken: new Secret(joinToken),
        nodeToken: new Secret(TOKEN),
        talosVersion: "v1.12.0",
        overGrpc: false,
        remoteAddress: "198.51.100.7",
      }, { signal }).then(
        ({ nodeAddressPrefix }) => nodeAddressPrefix,
        (error) => peekResource(state, JoinRefusal, X)?.spec.code ?? String(error),
      );
    },
    [Symbol.asyncDispose]: () => state.close(),
  });
}

Deno.test("a member under another UUID is refused until that is confirmed", async () => {
  await using site = await startSite();
  site.isAlive = false;
  // A machine whose STATE is locked has no join token.
  for (const token of ["", "join"]) {
    strictEqual(await site.join(Y, "new", token), "MachineReturned");
  }
  deepStrictEqual(listResources(site.state, Link).map(({ spec }) => spec.nodePublicKey), ["first"]);
  await acceptClaimant(site.state, site.link(), Y);
  site.restart();
  for (const key of ["new", "new", "next"]) strictEqual(await site.join(Y, key, ""), "fdae::a/64");
  strictEqual(findIdentityDoubt(site.link()), undefined);
  strictEqual(machineIdOf(site.state, Y), X);
  strictEqual(await site.join(X, "old-board"), "MachineReturned");
});

Deno.test("a copy gets no tunnel, also while the member is off and after a server restart", async () => {
  for (const uuid of [X, Y]) {
    await using site = await startSite();
    strictEqual(await site.join(uuid, "copy"), "MachineCopied");
    site.isAlive = false;
    site.restart();
    strictEqual(await site.join(uuid, "copy"), "MachineCopied");
    strictEqual(await site.join(X, "rebooted"), "fdae::a/64");
    strictEqual(findIdentityDoubt(site.link())?.code, "MachineCopied");
    await acceptClaimant(site.state, site.link(), uuid);
    strictEqual(await site.join(uuid, "copy"), "fdae::a/64");
  }
});

Deno.test("a copy is forgotten after three minutes of silence that the server has seen", async () => {
  await using site = await startSite();
  const isHeldAfter = async (seconds: number): Promise<boolean> => {
    site.nowMs += seconds * 1000;
    await site.reconcile();
    await site.reconcile();
    return findIdentityDoubt(site.link()) !== undefined;
  };
  await site.join(X, "copy");
  ok(await isHeldAfter(170));
  await site.join(X, "copy");
  ok(await isHeldAfter(170));
  site.restart();
  ok(await isHeldAfter(3600));
  ok(!await isHeldAfter(180));
  strictEqual(peekResource(site.state, JoinRefusal, X), undefined);
});

Deno.test("no probe delays a member that has announced its reboot", async () => {
  await using site = await startSite();
  const spec = { machineStatus: { stage: Stage.REBOOTING } };
  await putResource(site.state, MachineStatusSnapshot, { id: X, spec });
  deepStrictEqual([await site.join(X, "rebooted"), site.probes], ["fdae::a/64", 0]);
});

Deno.test("a readmission of the other UUID admits a copy as a machine of its own", async () => {
  await using site = await startSite();
  await putResource(site.state, MachineReadmission, { id: Y, spec: {} });
  await site.join(Y, "copy");
  const keys = listResources(site.state, Link).map(({ spec }) => spec.nodePublicKey);
  deepStrictEqual(keys, ["first", "copy"]);
});
