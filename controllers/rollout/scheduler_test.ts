// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { startHarness } from "../../lib/cosi/testing.ts";
import { SlotRequest } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { listUnavailable } from "../safety/etcd/mutex.ts";
import { fakeEtcd, fakeTarget } from "../safety/etcd/testing.ts";
import { leaveEtcd } from "../lifecycle/removal/leave_etcd.ts";
import { machineSetSlotsController } from "./scheduler.ts";
import {
  createRunningMachine,
  HEALTHY_KUBERNETES,
  HEALTHY_TALOS,
} from "../safety/evidence/testing.ts";
import { fakeFinalCheck } from "./disruption/testing.ts";

Deno.test("a removal counts a member as unavailable once its slot is assigned, even if not stored", async () => {
  const talos = { ...HEALTHY_TALOS, ...fakeEtcd("a b c d e!") };
  const { etcdMembers } = talos;
  const removal = Promise.withResolvers<void>();
  talos.etcdMembers = (target) => {
    talos.etcdMembers = etcdMembers;
    const etcd = {
      cluster: "c",
      findAway: () => Promise.resolve([]),
      memberId: 1n,
      nodename: "a",
      addresses: [],
      peers: [..."bcd"].map(fakeTarget),
      otherMemberIds: [],
    };
    removal.resolve(
      leaveEtcd(
        talos,
        { check: fakeFinalCheck(), target: fakeTarget("a"), etcd },
        new AbortController().signal,
      ),
    );
    return etcdMembers(target);
  };
  const outcome = removal.promise.then(() => "it has left", formatError);
  await using harness = startHarness(
    machineSetSlotsController({ talos, kubernetes: HEALTHY_KUBERNETES, clock: systemClock }),
  );
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONTROL_PLANE_ROLE]: "" };
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.create(ClusterMaintenance, "c", { controlPlaneWatch: "0s" });
  for (const id of "abcd") {
    await harness.create(Machine, id, { connected: true });
    await harness.create(ClusterMachine, id, {}, { labels });
  }
  await harness.create(ClusterMachineConfigStatus, "b", { slotRequest: SlotRequest.HEALTHY }, {
    labels,
  });
  await harness.create(MachineSet, "s", {}, { labels });
  assert.match(await outcome, /no quorum; unavailable: .*"b".*"e"/);
  assert.equal(talos.left(), "a b c d e!");
});

Deno.test("a machine from another set gets no slot with the number that it has returned there", async () => {
  const talos = { ...HEALTHY_TALOS, ...fakeEtcd("a") };
  await using harness = startHarness(
    machineSetSlotsController({ talos, kubernetes: HEALTHY_KUBERNETES, clock: systemClock }),
  );
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" };
  await createRunningMachine(harness, "a");
  await harness.create(ClusterMachine, "a", {}, { labels });
  const status = { slotRequest: SlotRequest.HEALTHY, returnedSlot: 1n };
  await harness.create(ClusterMachineConfigStatus, "a", status, { labels });
  await harness.create(MachineSet, "s", {}, { labels });
  await harness.eventually(
    MachineSetSlots,
    "s",
    ({ spec }) => assert.equal(spec.slots[0]?.number, 2n),
  );
});

Deno.test("a control plane counts as available as soon as its slot is released", async () => {
  const talos = { ...HEALTHY_TALOS, ...fakeEtcd("a b c") };
  await using harness = startHarness(
    machineSetSlotsController({ talos, kubernetes: HEALTHY_KUBERNETES, clock: systemClock }),
  );
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONTROL_PLANE_ROLE]: "" };
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  for (const id of "abc") {
    await createRunningMachine(harness, id);
    await harness.create(ClusterMachineStatus, id, {}, {
      labels: { ...labels, [LABEL_CONNECTED]: "" },
    });
    await harness.create(ClusterMachine, id, {}, { labels });
  }
  await harness.create(ClusterMachineConfigStatus, "a", { slotRequest: SlotRequest.HEALTHY }, {
    labels,
  });
  await harness.create(MachineSet, "s", {}, { labels });
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => assert.ok(spec.slots[0]?.wasWell));
  await harness.update(ClusterMachineConfigStatus, "a", {
    slotRequest: SlotRequest.NONE,
    returnedSlot: 1n,
  });
  await harness.eventually(MachineSetSlots, "s", ({ spec }) => assert.deepEqual(spec.slots, []));
  assert.deepEqual(listUnavailable(talos), []);
});
