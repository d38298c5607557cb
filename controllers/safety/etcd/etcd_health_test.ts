// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import { liveStatus } from "../evidence/testing.ts";
import { etcdFaultOf, etcdHealthOf } from "./etcd_health.ts";

const service = (spec: object) => ({ etcd: fakeResource(TalosService, "m/etcd", spec) });
const HEALTHY = {
  identity: fakeResource(ClusterMachineIdentity, "m", { etcdMemberId: 7n }),
  live: liveStatus(true),
  ...service({ running: true, healthy: true }),
};

Deno.test("etcdHealthOf() needs a present report of a healthy service", () => {
  const cases = [
    [{}, true, "healthy"],
    [{}, false, "the health of etcd is not known yet"],
    [{ identity: undefined }, false, "not a member of etcd"],
    [{ live: undefined }, true, "the machine is unreachable"],
    [service({ healthy: true }), true, "etcd is not running"],
    [service({ running: true, unknown: true }), true, "the health of etcd is not known yet"],
    [service({ running: true }), true, "etcd is not healthy"],
  ] as const;
  for (const [facts, isObserved, expected] of cases) {
    strictEqual(etcdHealthOf({ ...HEALTHY, ...facts }, isObserved), expected);
  }
});

Deno.test("etcdFaultOf() does not take a missing report for health", () => {
  const faults = [{}, { [ANNOTATION_ETCD_HEALTH]: "healthy" }].map((annotations) =>
    etcdFaultOf(fakeResource(ClusterMachineStatus, "m", {}, { annotations }))
  );
  deepStrictEqual(faults, ["not known yet", ""]);
});
