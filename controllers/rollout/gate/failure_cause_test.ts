// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { MachineDiagnosisSpec_Cause as Cause } from "../../../proto/gen/batuta/incident_pb.ts";
import { evaluate, type Evidence } from "../../safety/evidence/checks.ts";
import { fakeComponents, liveStatus } from "../../safety/evidence/testing.ts";
import { type FailingComponent, findCause } from "./failure_cause.ts";

const WORKER = { isControlPlane: false, live: liveStatus(true), components: fakeComponents(false) };
const WITHOUT_KUBELET = { components: { ...WORKER.components, kubelet: undefined } };
const PULL = 'Failed to run pre stage: failed to pull image "ghcr.io/siderolabs/kubelet:v1.34.1"';

function withNode(ready: string, reason = ""): Partial<Evidence> {
  return { node: { ready, reason, renewTime: "1", pods: {} } };
}

Deno.test("a cause needs its own evidence", () => {
  const rows: [Partial<Evidence>, Partial<FailingComponent>, Cause][] = [
    [withNode("Unknown"), {}, Cause.NO_HEARTBEATS],
    [{ ...withNode("Unknown"), ...WITHOUT_KUBELET }, { component: "kubelet" }, Cause.UNKNOWN],
    [withNode(""), {}, Cause.NO_NODE],
    [withNode("False", "NetworkPluginNotReady"), {}, Cause.NO_POD_NETWORK],
    [withNode("False", "PLEG is not healthy"), {}, Cause.UNKNOWN],
    [{ node: "timeout" }, {}, Cause.UNKNOWN],
    [WITHOUT_KUBELET, { component: "kubelet", event: PULL }, Cause.NO_IMAGE],
    [WITHOUT_KUBELET, { component: "kubelet", event: "Running pre state" }, Cause.UNKNOWN],
    [
      { etcd: "down" },
      { component: "etcd", log: ["walpb: crc mismatch"] },
      Cause.CORRUPT_ETCD_DATA,
    ],
    [{ etcd: "down" }, { component: "etcd", log: ["no space left on device"] }, Cause.UNKNOWN],
  ];
  for (const [changes, failing, expected] of rows) {
    const evidence = { ...WORKER, ...changes };
    const found = findCause(evidence, evaluate(evidence).findings, {
      ...{ component: "", log: [], event: "" },
      ...failing,
    });
    strictEqual(Cause[found], Cause[expected], JSON.stringify([changes.node, failing]));
  }
});
