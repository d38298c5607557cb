// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_CLUSTER_DETACH, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineReadmission } from "../../../resources/link/admission.ts";
import { createTeardownPort } from "../../start/teardown_port.ts";
import { ClusterDiskKey } from "../../../resources/encryption/kms.ts";
import { MACHINE, startTestKms } from "./testing.ts";

const DISK_KEY = new Uint8Array(32).fill(7);
const [id, labels] = [MACHINE, { [LABEL_CLUSTER]: "one" }];

type Kms = Awaited<ReturnType<typeof startTestKms>>;

interface Removal {
  readonly isReleased?: boolean;
  readonly hasExpired?: boolean;
  readonly annotations?: Record<string, string>;
}

/** Seals a disk key and ends the machine's removal. Returns the call that unseals the key. */
async function remove({ state, client }: Kms, removal: Removal): Promise<() => Promise<void>> {
  const { isReleased = true, hasExpired = false, annotations = {} } = removal;
  const { data } = await client.seal({ nodeUuid: id, data: DISK_KEY });
  await putResource(state, Cluster, { id: "one", spec: {}, annotations });
  await putResource(state, MachineSetNode, { id, spec: {}, labels });
  await state.teardown(refOf(MachineSetNode, id));
  if (isReleased) await putResource(state, NodeForceDestroyRequest, { id, spec: {} });
  if (!hasExpired) await removeResource(state, ClusterMachine, id);
  const { signal } = new AbortController();
  await createTeardownPort(state).tearDown(NodeForceDestroyRequest, [id], { signal });
  await removeResource(state, ClusterMachine, id);
  return async () =>
    strictEqual((await client.unseal({ nodeUuid: id, data })).data.toHex(), DISK_KEY.toHex());
}

Deno.test("a released machine unlocks its disk only after a readmission, or back in its cluster", async () => {
  for (const type of [MachineReadmission, ClusterMachine]) {
    await using kms = await startTestKms();
    const unlock = await remove(kms, {});
    await rejects(unlock(), /released from cluster "one".*machine readmit/);
    await putResource(kms.state, type, { id, spec: {}, labels });
    await unlock();
    await removeResource(kms.state, type, id);
    await unlock();
  }
});

Deno.test("a removal without a release, an expired release and a detachment lock no disk", async () => {
  const detached = { annotations: { [ANNOTATION_CLUSTER_DETACH]: "" } };
  for (const removal of [{ isReleased: false }, { hasExpired: true }, detached]) {
    await using kms = await startTestKms();
    await (await remove(kms, removal))();
    deepStrictEqual(kms.events.filter(({ type }) => type === "refusal"), []);
  }
});

Deno.test("a membership of another cluster unlocks only the disks that it seals", async () => {
  await using kms = await startTestKms();
  const { state, client } = kms;
  const unlock = await remove(kms, {});
  const keyId = "7b1e0c6e-0000-4000-8000-000000000002";
  await putResource(state, ClusterDiskKey, { id: "two", spec: { keyId } });
  await putResource(state, ClusterMachine, { id, spec: {}, labels: { [LABEL_CLUSTER]: "two" } });
  await rejects(unlock(), /released from cluster "one"/);
  const { data } = await client.seal({ nodeUuid: id, data: DISK_KEY });
  await rejects(unlock(), /released from cluster "one"/);
  // As after a detachment.
  await removeResource(state, ClusterMachine, id);
  deepStrictEqual((await client.unseal({ nodeUuid: id, data })).data.toHex(), DISK_KEY.toHex());
  await rejects(unlock(), /released from cluster "one"/);
});
