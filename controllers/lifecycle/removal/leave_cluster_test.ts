// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { leaveCluster, type RemovalPorts } from "./leave_cluster.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { fakeEtcd, fakeTarget } from "../../safety/etcd/testing.ts";

const TARGET = { machineId: "m", address: "fdae::2", boot: "boot-1" };
const ETCD = {
  cluster: "c",
  findAway: () => Promise.resolve([]),
  memberId: 1n,
  nodename: "",
  addresses: [],
  peers: [TARGET],
  otherMemberIds: [],
};
const { signal } = new AbortController();

/** Ports of a machine with a configuration. */
function createPorts(config?: string) {
  const none = () => Promise.reject(new CodedError("internal", "Nobody asks for this here"));
  const ports: RemovalPorts = {
    talos: {
      readConfiguration: () => Promise.resolve(config),
      readDisks: none,
      reset: none,
      etcdLeave: none,
      etcdMembers: none,
      etcdStatus: none,
      etcdRemoveMember: none,
    },
    kubernetes: { setUnschedulable: none, deleteNode: none },
  };
  return { ports };
}

Deno.test("leaveCluster() distinguishes an unconfigured machine from a just configured one", async () => {
  const check = { kind: "check", target: TARGET, check: fakeFinalCheck() } as const;
  await leaveCluster(createPorts().ports, check, signal);
  // A machine in maintenance mode may have documents that give it no cluster role.
  const partial = "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://[fdae::1]:8092\n";
  await leaveCluster(createPorts(partial).ports, check, signal);
  const complete = createPorts("version: v1alpha1\nmachine: {type: worker}\n");
  await rejects(leaveCluster(complete.ports, check, signal), { code: "unavailable" });
});

Deno.test("leaveCluster() advises a force-remove in each step without a timeout", async () => {
  const { ports } = createPorts("version: v1alpha1\nmachine: {type: worker}\n");
  const action = { target: TARGET, check: fakeFinalCheck() };
  const leave = { ...action, kind: "leaveEtcd", etcd: ETCD } as const;
  await rejects(leaveCluster(ports, leave, signal), /batuta ctl machine release/);
  for (const kind of ["reset", "check"] as const) {
    const expected = { message: /^(?!.*release)/, advice: /batuta ctl machine release m/ };
    await rejects(leaveCluster(ports, { ...action, kind }, signal), expected, kind);
  }
});

Deno.test("leaveCluster() removes a member that has joined etcd late before it resets", async () => {
  const { ports } = createPorts();
  const members = fakeEtcd("a b c");
  const atReset: string[] = [];
  Object.assign(ports.talos, members, {
    reset: () => Promise.resolve(atReset.push(members.left())),
  });
  const reset = { kind: "reset", target: fakeTarget("a"), check: fakeFinalCheck() } as const;
  await leaveCluster(ports, reset, signal);
  await leaveCluster(
    ports,
    { ...reset, etcd: { ...ETCD, peers: [..."bc"].map(fakeTarget) } },
    signal,
  );
  deepStrictEqual(atReset, ["a b c", "b c"]);
});

Deno.test("leaveCluster() advises no force-remove after a refusal, an abort or a bug", async () => {
  const { ports } = createPorts();
  const reset = { kind: "reset", target: TARGET, check: fakeFinalCheck() } as const;
  await rejects(leaveCluster(ports, reset, signal), { advice: /machine release/ });
  await rejects(leaveCluster(ports, reset, AbortSignal.abort()), /Nobody asks/);
  const check = fakeFinalCheck(RolloutReason.ClusterLocked());
  await rejects(leaveCluster(ports, { ...reset, check }, signal), BlockedError);
  ports.talos.reset = () => Promise.reject(new TypeError("a bug"));
  await rejects(leaveCluster(ports, reset, signal), TypeError);
});
