// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { createNodePort } from "./node_port.ts";
import { fakeSet, fakeState } from "./testing.ts";

Deno.test("a node port writes nothing on the basis of an outdated size or node", async () => {
  const { state, put } = fakeState();
  const [port, labels] = [createNodePort(state), { [LABEL_MACHINE_SET]: "workers" }];
  const set = put(MachineSet, "workers", fakeSet(1).spec);
  put(MachineSetNode, "a", {}, { labels });
  const other = put(MachineSetNode, "o", {});
  const shown = () =>
    state.snapshot(MachineSetNode).map(({ metadata }) => `${metadata.id} ${metadata.phase}`).join();
  const nodes = () => listResources(state, MachineSetNode, labels);
  const changes = [{ id: "a", phase: "tearingDown" }, { id: "b" }, { id: "o" }] as const;
  await port.write(fakeSet(2), nodes(), changes);
  await port.write(set, [], changes);
  await putResource(state, MachineSetNode, { id: "o", spec: {}, annotations: { new: "" } });
  await port.edit(other, { phase: "tearingDown" });
  strictEqual(shown(), "a running,o running");
  await port.write(set, nodes(), changes);
  await state.destroy(other.metadata);
  await port.edit(other, {});
  strictEqual(shown(), "a tearingDown,b running");
  await state.close();
  await rejects(port.write(set, nodes(), [{ id: "c" }]), /closed/);
});

Deno.test("a removal that the server starts is not forced by an earlier release", async () => {
  const { state, put } = fakeState();
  const labels = { [LABEL_MACHINE_SET]: "workers" };
  const set = put(MachineSet, "workers", fakeSet(1).spec);
  for (const id of ["replaced", "staying", "removed"]) {
    put(MachineSetNode, id, {}, { labels });
    put(NodeForceDestroyRequest, id, {});
  }
  await state.teardown(refOf(MachineSetNode, "removed"));
  await createNodePort(state).write(set, listResources(state, MachineSetNode, labels), [
    { id: "replaced", phase: "tearingDown" },
    { id: "staying", annotations: { new: "" } },
    { id: "removed", phase: "tearingDown", annotations: { new: "" } },
  ]);
  strictEqual(state.peek(refOf(MachineSetNode, "replaced"))?.metadata.phase, "tearingDown");
  const released = state.snapshot(NodeForceDestroyRequest).map(({ metadata }) => metadata.id);
  strictEqual(released.sort().join(), "removed,staying");
  await state.close();
});

Deno.test("a replacement is not withdrawn at the moment when its successor is added", async () => {
  const { state, put } = fakeState();
  const [port, labels] = [createNodePort(state), { [LABEL_MACHINE_SET]: "workers" }];
  const set = put(MachineSet, "workers", fakeSet(2).spec);
  const annotations = { [ANNOTATION_REPLACE]: "" };
  const old = ["a", "b"].map((id) => put(MachineSetNode, id, {}, { labels, annotations }));
  await Promise.all([
    port.write(set, old, [{ id: "x", labels, annotations: { [ANNOTATION_REPLACES]: "a" } }]),
    ...old.map((node) => port.keep(node)),
  ]);
  const replaced = state.snapshot(MachineSetNode).filter(({ metadata }) =>
    ANNOTATION_REPLACE in metadata.annotations
  );
  strictEqual(replaced.map(({ metadata }) => metadata.id).join(), "a");
});
