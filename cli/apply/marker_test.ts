// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { hashText } from "../../controllers/config/config_hash.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, putResource } from "../../lib/cosi/typed.ts";
import { GateState } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ConfigVerification } from "../../resources/config/config_verification.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { createMarker } from "./marker.ts";
import { CORDONED, createSigner, listLeftovers, owesReboot, UNVERIFIED } from "./marks.ts";
import { fakeRecords, nodesOf } from "./testing.ts";

const TARGET = { machineId: "w1", address: "", boot: "1" };
const NODES = nodesOf();

async function setUp(records = fakeRecords(), files = "first") {
  const state = await openState({ store: openMemoryStore() });
  const signer = createSigner("key");
  const marker = createMarker({ state, nodes: NODES, records, signer, files, isOptional: false });
  const leftovers = async () => listLeftovers(NODES, await records.listNodes());
  marker.inherit(await leftovers());
  const report = (spec: Content<typeof ClusterMachineConfigStatus>["spec"]) =>
    putResource(state, ClusterMachineConfigStatus, { id: "w1", spec });
  await report({ gate: GateState.PENDING });
  return { state, records, marker, leftovers, report, [Symbol.asyncDispose]: () => state.close() };
}

Deno.test("a node is marked from before its call until it has passed", async () => {
  await using site = await setUp();
  await site.marker.beforeChange(TARGET);
  await site.marker.sync();
  assert.deepEqual((await site.leftovers()).map(({ id }) => id), ["w1"]);
  await site.report({});
  await site.marker.sync();
  assert.deepEqual(await site.leftovers(), []);
});

Deno.test("without the API a first change waits, and a rollback does not", async () => {
  await using site = await setUp();
  site.records.isDown = true;
  await assert.rejects(site.marker.beforeChange(TARGET), /no answer/);
  site.records.isDown = false;
  await site.marker.beforeChange(TARGET);
  site.records.isDown = true;
  await site.report({ gate: GateState.PENDING, preRebootBootId: "1" });
  await site.marker.beforeChange(TARGET);
});

Deno.test("a reboot is owed once the node has the change, and through a later run's change", async () => {
  const node = NODES[1];
  assert.ok(node);
  await using first = await setUp();
  const clusterMachineConfigSha256 = hashText(node.config);
  await first.report({ gate: GateState.PENDING, preRebootBootId: "1", clusterMachineConfigSha256 });
  await first.marker.beforeChange(TARGET);
  await using second = await setUp(first.records, "second");
  await second.marker.beforeChange(TARGET);
  await second.report({});
  await second.marker.sync();
  const { mark } = (await second.leftovers())[0] ?? {};
  assert.equal(mark?.files, "first");
  const changed = { ...node, config: "other" };
  assert.deepEqual(
    [node, changed, { ...changed, boot: "2" }].map((each) => owesReboot(each, mark)),
    [false, true, false],
  );
});

Deno.test("only the cordons of a run are marked and lifted", async () => {
  await using site = await setUp();
  await putResource(site.state, MachineDisruption, { id: "w1", spec: { cordoned: true } });
  await Promise.all(["w1", "w2"].map((name) => site.marker.setCordoned(name, true)));
  assert.deepEqual(Object.keys(site.records.nodes.get("w1")?.annotations ?? {}), [CORDONED]);
  await using next = await setUp(site.records);
  await next.marker.uncordon(["w1", "w2"]);
  assert.deepEqual([...next.records.nodes.values()].map((node) => node.isCordoned), [
    false,
    false,
    true,
  ]);
});

Deno.test("a damaged mark still marks its node, and a forged baseline is ignored", () => {
  for (const text of ["", "{", "null", "[1]", '{"boot": 1}']) {
    const stored = [{ name: "w1", isCordoned: false, annotations: { [UNVERIFIED]: text } }];
    assert.equal(listLeftovers(NODES, stored)[0]?.mark?.baseline, "");
  }
  const { schema } = ConfigVerification;
  const message = create(schema, { slot: { tolerated: ["kubelet"] } });
  const [signer, other] = [createSigner("key"), createSigner("other")];
  assert.deepEqual(signer.open(schema, signer.sign(schema, message)), message);
  for (const text of [other.sign(schema, message), "", "a.b"]) {
    assert.equal(signer.open(schema, text), undefined);
  }
});
