// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { EtcdObservation } from "../../../talos/etcd_disk.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { EtcdAuditResult } from "../../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_ETCD_STRAYS,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TalosNodeAddress } from "../../../resources/talos_cache/network.ts";
import { etcdAuditResultController } from "./etcd_audit_result.ts";
import { etcdRosterController } from "./etcd_roster.ts";
import { fakeEtcd, fakeMember } from "./testing.ts";

const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "p", [LABEL_CONTROL_PLANE_ROLE]: "" };

/** Control planes named by letters, each of which has reported its member ID, and a fake etcd. */
async function startAudit(machines: string, members: string) {
  const etcd = fakeEtcd(members);
  let nowMs = 1e12;
  const disk: { state?: EtcdObservation["state"] } = {};
  const inspect = () =>
    disk.state ? Promise.resolve({ state: disk.state }) : Promise.reject(new Error("No answer"));
  const harness = startHarness(
    etcdRosterController({ talos: etcd, etcdDisk: { inspect }, clock: { nowMs: () => nowMs } }),
    etcdAuditResultController(),
  );
  for (const id of machines) {
    const etcdMemberId = fakeMember(id).id;
    await harness.create(Machine, id, { connected: true });
    await harness.create(ClusterMachine, id, {}, { labels });
    await harness.create(ClusterMachineIdentity, id, {
      etcdMemberId,
      nodename: id,
      nodeIps: [`10.0.0.${etcdMemberId}`],
    }, { labels });
  }
  await harness.create(ClusterBootstrapStatus, "c", { bootstrapped: true });
  await harness.create(MachineSet, "p", {}, { labels });
  await harness.settled();
  return Object.assign(harness, {
    disk,
    /** Advances the clock, restarts the server, and returns the remaining members. */
    after: async (seconds: number): Promise<string> => {
      await harness.settled();
      nowMs += seconds * 1000;
      await harness.restart();
      await harness.settled();
      return etcd.left();
    },
    shown: async () =>
      (await harness.find(EtcdAuditResult, "c"))?.metadata.annotations[ANNOTATION_ETCD_STRAYS] ??
        "",
  });
}

Deno.test("an orphaned member is reported at once and removed after the minimum time", async () => {
  await using audit = await startAudit("ab", "a b z!");
  match(await audit.shown(), /member 0+1a "z" of etcd has no machine/);
  strictEqual(await audit.after(200), "a b z!");
  strictEqual(await audit.after(101), "a b");
  deepStrictEqual((await audit.find(EtcdAuditResult, "c"))?.spec.etcdMemberIds, [26n]);
  strictEqual(await audit.shown(), "");
});

Deno.test("the audit works while one control plane is dead and another is being added", async () => {
  await using audit = await startAudit("abcde", "a b c d! z!");
  await audit.update(ClusterMachineIdentity, "e", { nodename: "e", nodeIps: ["10.0.0.5"] });
  strictEqual(await audit.after(301), "a b c d!");
  strictEqual(await audit.after(9999), "a b c d!");
});

Deno.test("a member that belonged to a machine stays until that machine is removed", async () => {
  await using audit = await startAudit("abc", "a b c!");
  await audit.update(ClusterMachineIdentity, "c", {
    etcdMemberId: 99n,
    nodename: "x",
    nodeIps: ["10.9.9.9"],
  });
  strictEqual(await audit.after(9999), "a b c!");
  match(await audit.shown(), /it belonged to c/);
  await audit.destroy(ClusterMachine, "c");
  strictEqual(await audit.after(31), "a b");
});

Deno.test("a member stays while it may belong to a machine", async () => {
  for (const identity of [{}, { nodeIps: ["10.0.0.26"] }, { etcdMemberId: 3n, nodename: "z" }]) {
    await using audit = await startAudit("abc", "a b z!");
    await audit.update(ClusterMachineIdentity, "c", identity);
    strictEqual(await audit.after(9999), "a b z!");
    match(await audit.shown(), /it is not removed, because .* (of|to) c\b/);
  }
});

Deno.test("a member that quorum may need stays; a learner is never needed", async () => {
  await using audit = await startAudit("ab", "a b! y+ z");
  await audit.after(301);
  strictEqual(await audit.after(301), "a b! z");
  match(await audit.shown(), /no quorum/);
});

Deno.test("the audit of a locked cluster removes nothing", async () => {
  await using audit = await startAudit("ab", "a b z!");
  await audit.create(Cluster, "c", {}, { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } });
  strictEqual(await audit.after(9999), "a b z!");
});

Deno.test("the audit of a paused cluster removes nothing", async () => {
  await using audit = await startAudit("ab", "a b z!");
  await audit.create(ClusterMaintenance, "c", { pause: {} });
  strictEqual(await audit.after(9999), "a b z!");
});

Deno.test("a machine without an identity is matched to members by its addresses", async () => {
  await using audit = await startAudit("abc", "a b z!");
  await audit.create(TalosNodeAddress, "c/default", {
    addresses: [{ ip: Uint8Array.of(10, 0, 0, 3) }],
  }, { labels: { [LABEL_CACHED_MACHINE]: "c" } });
  await audit.destroy(ClusterMachineIdentity, "c");
  strictEqual(await audit.after(301), "a b");
});

Deno.test("a learner is removed only if the machine with its name says that it has no member", async () => {
  await using audit = await startAudit("abc", "a b z+!");
  await audit.update(ClusterMachineIdentity, "c", { nodename: "z" });
  strictEqual(await audit.after(301), "a b z+!");
  for (const state of ["starting", "data", "empty"] as const) {
    audit.disk.state = state;
    strictEqual(await audit.after(301), "a b z+!", state);
  }
  strictEqual(await audit.after(301), "a b");
});

Deno.test("the audit removes nothing while etcd is being restored", async () => {
  await using audit = await startAudit("ab", "a b z!");
  await audit.create(EtcdRecoveryStatus, "c", { phase: Recovery.SAVING });
  strictEqual(await audit.after(9999), "a b z!");
  await audit.update(EtcdRecoveryStatus, "c", { phase: Recovery.ABANDONED });
  strictEqual(await audit.after(301), "a b");
});
