// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { EtcdDatabaseStatus } from "../../../resources/cluster/etcd_database.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import { observeCluster } from "./observation.ts";

/** A cluster of three machines. The worker `w` is down, and a health check fails. */
async function observe({ isOutOfService = true, healthy = 2, hasAlarm = false } = {}) {
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "c" };
  await putResource(state, Cluster, { id: "c", spec: {} });
  await putResource(state, ClusterStatus, {
    id: "c",
    spec: {
      phase: Phase.RUNNING,
      kubernetesAPIReady: true,
      hasConnectedControlPlanes: true,
      machines: { total: 3, healthy },
    },
  });
  await putResource(state, ClusterMachineStatus, {
    id: "w",
    labels,
    spec: isOutOfService ? { outOfService: {} } : {},
  });
  await putResource(state, EtcdDatabaseStatus, {
    id: "c",
    spec: { alarms: hasAlarm ? [{ type: "NOSPACE" }] : [] },
  });
  await putResource(state, KubernetesHealthCheck, { id: "ceph", labels, spec: {} });
  await putResource(state, KubernetesHealthCheckStatus, {
    id: "ceph",
    spec: { checkRound: "1", output: "degraded" },
  });
  const seen = observeCluster(state, "c", 0, "upgrade-1");
  ok(seen);
  return seen;
}

Deno.test("a machine out of service fails no cluster, and the waits name it", async () => {
  const seen = await observe();
  deepStrictEqual([seen.notReady, seen.hold()], [undefined, "w is out of service"]);
  deepStrictEqual(seen.checks("1", 0), {
    kind: "blocked",
    text: 'w is out of service; "ceph" fails: degraded',
  });
});

Deno.test("a machine out of service excuses neither another machine nor an etcd alarm", async () => {
  strictEqual((await observe({ healthy: 1 })).notReady, "only 1 of 3 machines are ready");
  strictEqual((await observe({ hasAlarm: true })).notReady, "etcd refuses writes");
  const failed = await observe({ isOutOfService: false });
  deepStrictEqual([failed.notReady, failed.checks("1", 0).kind], [
    "only 2 of 3 machines are ready",
    "checkFailed",
  ]);
});
