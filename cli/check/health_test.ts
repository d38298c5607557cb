// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import type { LiveCluster, LiveNode } from "./live_cluster.ts";
import { reportControlPlaneLoss } from "./sections/control_plane.ts";
import { reportNodes } from "./sections/nodes.ts";

const CONFIG = `version: v1alpha1
machine:
  type: controlplane
  token: abcdef.0123456789abcdef
  network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.9}}]}
cluster: {controlPlane: {endpoint: "https://192.0.2.9:6443"}}
`;

function statusOf(stage: Stage, ...reasons: string[]): LiveNode["status"] {
  const unmetConditions = reasons.map((reason) => ({ name: "staticPods", reason }));
  const status = { ready: reasons.length === 0, unmetConditions };
  return create(MachineStatusSpecSchema, { stage, status });
}

/** Three control planes behind a VIP. */
function clusterOf(first: Partial<LiveNode>, more: Partial<LiveCluster> = {}): LiveCluster {
  const nodes = [1, 2, 3].map((index): Partial<LiveNode> => ({
    id: `cp-${index}`,
    name: `cp-${index}`,
    config: CONFIG,
    addresses: [`192.0.2.${index}/24`],
    status: statusOf(Stage.MACHINE_STAGE_RUNNING),
    diagnostics: [],
    failedVolumes: [],
    ...index === 1 && first,
  })) as LiveNode[];
  return {
    isAdmin: true,
    isSelection: false,
    nodes,
    controlPlanes: nodes,
    failures: [],
    etcd: "not read",
    hasApi: true,
    refusing: [],
    list: () => Promise.resolve([]),
    ...more,
  };
}

Deno.test("what Talos reports as broken is serious, and silence of the API is not", async () => {
  const cases: [LiveCluster, string][] = [
    [clusterOf({}), "ok Passed"],
    [clusterOf({ diagnostics: [{ id: "kubelet-csr", message: "x" }] }), "serious TalosDiagnostic"],
    [clusterOf({ failedVolumes: [{ id: "u-db", error: "x" }] }), "serious VolumeFailed"],
    [clusterOf({ status: statusOf(Stage.MACHINE_STAGE_REBOOTING) }), "serious MachineRebooting"],
    [
      clusterOf({ status: statusOf(Stage.MACHINE_STAGE_RUNNING, "etcd not healthy") }, {
        leaderless: ["cp-1"],
      }),
      "serious EtcdQuorumLost",
    ],
    [clusterOf({}, { refusing: ["192.0.2.1:6443"] }), "serious KubernetesAPINotReady"],
    [clusterOf({}, { refusing: ["192.0.2.9:6443"], hasApi: false }), "serious KubernetesAPIDown"],
    [
      clusterOf({}, {
        hasApi: false,
        list: () => Promise.reject(new CodedError("unavailable", "timed out")),
      }),
      "notChecked NotChecked",
    ],
  ];
  for (const [cluster, expected] of cases) {
    const lines = await reportNodes(cluster);
    assert.deepEqual(lines.map(({ status, code }) => `${status} ${code}`), [expected]);
  }
});

Deno.test("the endpoint passes only while its API servers work", async () => {
  const crashing = statusOf(Stage.MACHINE_STAGE_RUNNING, "kube-system/kube-apiserver-a not ready");
  const cases: [LiveCluster, string][] = [
    [clusterOf({}), "ok"],
    [clusterOf({ status: crashing }), "notChecked"],
    [clusterOf({}, { refusing: ["192.0.2.1:6443"] }), "notChecked"],
    [clusterOf({}, { hasApi: false }), "notChecked"],
  ];
  for (const [cluster, expected] of cases) {
    const lines = await reportControlPlaneLoss(cluster);
    assert.equal(lines.find(({ message }) => message.startsWith("the endpoint"))?.status, expected);
  }
});
