// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { createResource, draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { FoundNodes } from "./nodes.ts";
import { planRepetition, type Repetition } from "./repeat.ts";
import type { AdoptingServer } from "./server.ts";

const ID = "0c9f4e1e-52a4-4c0c-9a43-0b7f7c1d0001";
const STRANDED = "version: v1alpha1\nmachine: {type: worker}\n";

/** The plan for one disconnected member, which accepts every dry run. */
async function planFor(
  { config = STRANDED, isLeaving = false, isUnattended = true, members = [ID] },
): Promise<Repetition> {
  await using cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
  await createResource(state, SiderolinkAPIConfig, "api", {
    spec: { machineApiAdvertisedUrl: "grpc://192.0.2.9:8090", eventsPort: 8091, logsPort: 8092 },
  });
  await createResource(state, Machine, ID, { spec: { connected: false } });
  await createResource(state, MachineSetNode, ID, { spec: {} });
  const member = await findResource(state, MachineSetNode, ID);
  assert.ok(member);
  if (isLeaving) {
    await state.update(
      draftOf(MachineSetNode, { ...member.metadata, phase: "tearingDown" }, member),
    );
  }
  const node = {
    id: ID,
    uuid: ID,
    name: "worker-1",
    address: "192.0.2.1",
    isRunning: true,
    config,
    storedConfig: config,
    session: { machine: { applyConfiguration: () => Promise.resolve() } },
  };
  return await planRepetition(
    { state } as unknown as AdoptingServer,
    { nodes: [node], failures: [] } as unknown as FoundNodes,
    { name: "prod", members, cluster: fakeResource(Cluster, "prod", {}) },
    { isUnattended },
  );
}

Deno.test("a reconnection that leads to a wipe needs a confirmation, and another does not", async () => {
  assert.equal((await planFor({})).reconnections.length, 1);
  const { reconnections, refusals } = await planFor({ isLeaving: true });
  assert.deepEqual(reconnections, []);
  assert.match(refusals.join(), /worker-1: .*wipes it.*--yes/);
  assert.equal((await planFor({ isLeaving: true, isUnattended: false })).reconnections.length, 1);
});

Deno.test("a node is taken from another server only with a confirmation that names the server", async () => {
  const config = `${STRANDED}---
{apiVersion: v1alpha1, kind: SideroLinkConfig, apiUrl: "https://other.test/?jointoken=hush"}\n`;
  assert.deepEqual((await planFor({ config })).reconnections, []);
  const { lines, reconnections } = await planFor({ config, isUnattended: false });
  assert.equal(reconnections.length, 1);
  assert.match(lines.join(), /join documents for https:\/\/other.test, /);
});

Deno.test("a script adds a node only with a confirmation", async () => {
  const { additions, refusals } = await planFor({ members: [] });
  assert.deepEqual(additions, []);
  assert.match(refusals.join(), /worker-1: it is new.*--yes/);
});
