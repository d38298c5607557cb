// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal, match } from "node:assert/strict";
import { draftOf, listResources, putResource } from "../../../lib/cosi/typed.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CONNECTED,
  LABEL_FROM_CLASS,
} from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { WORKER_NODE } from "../../api/testing_rules.ts";
import { getNamed } from "../../changes/named.ts";
import { uuid } from "../operations/testing_pool.ts";
import { startSourceFleet, templateOf } from "./testing_fleet.ts";
import { withdrawPermissions } from "../../restore/erasures.ts";

Deno.test("a template's smaller size removes the confirmed machine once, and its revert keeps it", async () => {
  await using fleet = await startSourceFleet();
  const { state } = fleet;
  const push = (size: number) =>
    fleet.push({
      "a.yaml": `${templateOf("a")}---\nkind: Workers\nmachineClass: {name: any, size: ${size}}\n`,
    });
  const edit = (id: string, annotations = {}) => {
    const node = getNamed(state, MachineSetNode, id);
    return state.update(
      draftOf(MachineSetNode, { ...node.metadata, annotations, finalizers: ["test"] }, node),
    );
  };
  const leaving = () =>
    listResources(state, MachineSetNode).flatMap(({ metadata: { id, phase } }) =>
      phase === "running" ? [] : id
    );
  await putResource(state, MachineClass, { id: "any", spec: { matchLabels: ["rack"] } });
  equal(await push(3), "Synced");
  const labels = { ...WORKER_NODE, [LABEL_FROM_CLASS]: "", [LABEL_CONNECTED]: "" };
  for (const id of [1, 2, 3].map(uuid)) {
    await putResource(state, MachineSetNode, { id, labels, spec: {} });
    await putResource(state, ClusterMachine, { id, labels, spec: {} });
    await putResource(state, ClusterMachineStatus, { id, labels, spec: { ready: true } });
    await edit(id);
  }
  equal(await push(2), "GitConfirmationRequired");
  const { confirmation, destructive } = fleet.status();
  match(destructive.join(), new RegExp(`Machines: ${uuid(3)}$`));

  await edit(uuid(3), { [ANNOTATION_MACHINE_LOCKED]: "" });
  deepEqual([await fleet.confirm(confirmation), leaving()], ["GitConfirmationRequired", []]);
  await fleet.confirm(fleet.status().confirmation);
  await edit(uuid(3));
  await fleet.configure({ allowDestructive: true });
  deepEqual(leaving(), [uuid(2)]);
  deepEqual([await push(3), leaving()], ["Synced", []]);
});

Deno.test("after a restore, a source needs confirmations until it has been in sync", async () => {
  await using fleet = await startSourceFleet({ allowDestructive: true });
  await withdrawPermissions(fleet.state);
  equal(await fleet.push({ "a.yaml": null }), "GitConfirmationRequired");
  equal(await fleet.push({ "a.yaml": templateOf("a") }), "Synced");
  equal(await fleet.push({ "a.yaml": null }), "Synced");
});
