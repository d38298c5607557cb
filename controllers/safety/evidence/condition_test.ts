// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../../lib/base/errors.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { createWorld, type World } from "../../rollout/disruption/testing_world.ts";
import { BROKEN_MS, ETCD_DOWN_MS } from "../timers.ts";
import {
  type ConditionEvidence,
  decideCondition,
  readConditionEvidence,
  storedCondition,
} from "./condition.ts";
import { liveStatus } from "./testing.ts";

const ZERO = timestampFromMs(0);
const READY = liveStatus(true);
const VOTER = { memberId: 1n, leader: 1n, isLearner: false, errors: [] };
const BOOTING = { ...liveStatus(false), stage: Stage.MACHINE_STAGE_BOOTING };
/** An extension service that waits for its configuration is no unmet condition. */
const AWAITS_EXTENSION = { ...READY, stage: Stage.MACHINE_STAGE_BOOTING };
const SILENT_ETCD = { controlPlane: { etcd: undefined, hasApi: true } };

function unmet(conditions: Readonly<Record<string, string>>): ConditionEvidence {
  const unmetConditions = Object.entries(conditions).map(([name, reason]) => ({ name, reason }));
  return {
    live: create(TalosMachineStatus.schema, { stage: READY.stage, status: { unmetConditions } }),
  };
}

/** The evidence, and the condition when it is first seen and after it has lasted. */
const CASES: readonly (readonly [ConditionEvidence, string, string])[] = [
  [{ live: READY }, "healthy", "healthy"],
  [{ live: liveStatus(false) }, "unknown", "broken"],
  [{ live: BOOTING }, "unknown", "broken"],
  [{ live: { ...READY, stage: Stage.MACHINE_STAGE_REBOOTING } }, "unknown", "broken"],
  [{ live: AWAITS_EXTENSION, ...SILENT_ETCD }, "healthy", "healthy"],
  [unmet({}), "unknown", "broken"],
  [unmet({ time: "time is not synced" }), "healthy", "healthy"],
  [unmet({ services: "ext-kubelet not running" }), "healthy", "healthy"],
  [unmet({ services: "ext-nut not running, cri not healthy" }), "unknown", "broken"],
  [unmet({ staticPods: "kube-system/kube-vip-w pending" }), "healthy", "healthy"],
  [unmet({ staticPods: "a/b-w failed", nodeReady: 'node "w" is not ready' }), "unknown", "broken"],
  [
    unmet({ staticPods: "a/b-w failed, kube-system/kube-scheduler-w not ready" }),
    "unknown",
    "broken",
  ],
  [{ ...unmet({ staticPods: "a/etcd-backup-w failed" }), ...SILENT_ETCD }, "healthy", "healthy"],
  [{ ...unmet({ services: "etcd not healthy" }), ...SILENT_ETCD }, "unknown", "broken, no vote"],
  [{ live: READY, lacksOwnApi: true }, "unknown", "broken"],
  [{ live: { ...READY, stage: Stage.MACHINE_STAGE_MAINTENANCE } }, "broken", "broken"],
  [{ live: READY, hasFailedChange: true }, "broken", "broken"],
  [{ live: READY, controlPlane: { etcd: VOTER, hasApi: true } }, "healthy", "healthy"],
  [{ live: READY, controlPlane: { etcd: VOTER, hasApi: false } }, "unknown", "broken"],
  [{ live: READY, controlPlane: { etcd: undefined, hasApi: false } }, "healthy", "healthy"],
  [
    { live: READY, controlPlane: { etcd: { ...VOTER, leader: 0n }, hasApi: true } },
    "healthy",
    "healthy, no vote",
  ],
  [
    { live: BOOTING, controlPlane: { etcd: undefined, hasApi: true } },
    "unknown",
    "broken, no vote",
  ],
  [{ live: BOOTING, controlPlane: { etcd: VOTER, hasApi: true } }, "unknown", "broken"],
  [{ live: undefined }, "unknown", "unknown"],
  [{ live: undefined, expiredLeases: [true] }, "unknown", "unknown"],
  [{ live: undefined, expiredLeases: [false, false, false] }, "unknown", "unknown"],
  [{ live: undefined, expiredLeases: [true, true, false] }, "unknown", "unknown"],
  [{ live: undefined, expiredLeases: [true, true, false, false] }, "broken", "broken"],
];

Deno.test("decideCondition() calls a machine broken only on lasting evidence", () => {
  for (const [index, [evidence, ...expected]] of CASES.entries()) {
    const first = decideCondition(evidence, {}, 0);
    const found = [first, decideCondition(evidence, first.times, BROKEN_MS)]
      .map(({ kind, isEtcdDown }) => isEtcdDown ? `${kind}, no vote` : kind);
    deepStrictEqual(found, expected, `case ${index}`);
  }
});

Deno.test("decideCondition() forgets a failure that it does not see again", () => {
  const before = { unreadySince: ZERO, etcdDownSince: ZERO };
  for (const live of [READY, undefined]) {
    const { times, isEtcdDown } = decideCondition({ live }, before, ETCD_DOWN_MS);
    deepStrictEqual([times.unreadySince, times.etcdDownSince, isEtcdDown], [
      undefined,
      undefined,
      false,
    ]);
  }
});

Deno.test("storedCondition() takes neither silence nor a short failure for a broken machine", () => {
  const cases = [
    [{ ready: true }, BROKEN_MS, "healthy"],
    [{ ready: true, silentSince: ZERO }, BROKEN_MS, "unknown"],
    [{}, BROKEN_MS, "unknown"],
    [{ unreadySince: ZERO }, BROKEN_MS - 1, "unknown"],
    [{ unreadySince: ZERO }, BROKEN_MS, "broken"],
  ] as const;
  for (const [spec, nowMs, expected] of cases) {
    strictEqual(storedCondition(create(ClusterMachineStatus.schema, spec), nowMs), expected);
  }
});

function read(world: World, id: string, signal = new AbortController().signal) {
  return readConditionEvidence(
    world.ports,
    world.put(ClusterMachine, id, {}),
    world.reader,
    signal,
  );
}

Deno.test("readConditionEvidence() compares a Lease only with those of existing nodes", async () => {
  const world = createWorld();
  world.put(TalosSessionStatus, "w", { connected: false });
  const leases = async (states: Readonly<Record<string, string>>) => {
    world.ports.kubernetes.readNodeEvidence = (_target, { node }) =>
      Promise.resolve({ ready: states[node] ?? "", reason: "", renewTime: "", pods: {} });
    return (await read(world, "w")).expiredLeases;
  };
  deepStrictEqual(await leases({ w: "False", a: "Unknown", b: "True" }), [false, true, false]);
  deepStrictEqual(await leases({ a: "True" }), [true, false]);
  world.put(LoadBalancerConfig, "c", { endpoints: [] });
  deepStrictEqual(await leases({ a: "True" }), []);
  world.put(LoadBalancerConfig, "c", { endpoints: ["[fdae::1]:6443"] });
  world.put(ClusterMachineIdentity, "w", { nodename: "" });
  deepStrictEqual(await leases({ a: "True" }), []);
});

Deno.test("readConditionEvidence() asks only a booted control plane, and blames it only for an API that it should serve", async () => {
  const hasApi = async (world: World, id: string) => (await read(world, id)).controlPlane?.hasApi;
  const world = createWorld("a b! c");
  strictEqual(await hasApi(world, "a"), true);
  world.hasApi = false;
  world.put(TalosMachineStatus, "c", { stage: Stage.MACHINE_STAGE_MAINTENANCE });
  deepStrictEqual(await Promise.all([..."abcw"].map((id) => hasApi(world, id))), [
    false,
    true,
    undefined,
    undefined,
  ]);
  world.put(LoadBalancerConfig, "c", { endpoints: [] });
  strictEqual(await hasApi(world, "a"), true);
});

Deno.test("readConditionEvidence() takes neither a bug nor its own cancellation for silence", async () => {
  const world = createWorld();
  world.ports.talos.etcdStatus = () => Promise.reject(new TypeError("a bug"));
  await rejects(read(world, "a"), TypeError);
  world.ports.talos.etcdStatus = () => Promise.reject(new CodedError("unavailable", "No answer"));
  await rejects(read(world, "a", AbortSignal.abort()), CodedError);
});

Deno.test("readConditionEvidence() counts a failed change only if it names a component or is being corrected", async () => {
  const cases = [
    [{ evidence: Evidence.TIMEOUT, component: "kubelet" }, {}, true],
    [{ evidence: Evidence.TIMEOUT }, {}, false],
    [{ evidence: Evidence.PROBE }, {}, false],
    [{ evidence: Evidence.PROBE }, { restored: {} }, true],
    [{ evidence: Evidence.PROBE }, { restored: {}, isComplete: true }, false],
  ] as const;
  for (const [failure, rollback, expected] of cases) {
    const world = createWorld();
    world.put(HealthGateFailure, "w", { configSha256: "a", ...failure });
    world.put(ConfigRollback, "w", rollback);
    strictEqual((await read(world, "w")).hasFailedChange, expected);
  }
});
