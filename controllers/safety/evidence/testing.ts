// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evidence for tests of controllers that use the health gate. @module */

import type { TalosApi } from "../../../talos/api.ts";
import type { MachineComponents } from "../../../talos/components.ts";
import type { EvidencePorts } from "./evidence.ts";
import type { Harness } from "../../../lib/cosi/testing.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { create } from "@bufbuild/protobuf";

/** A healthy kubelet, and on a control plane a ready API server. */
export function fakeComponents(isControlPlane: boolean): MachineComponents {
  const status = { isReady: true, reason: "" };
  return {
    nodename: "node",
    registersNode: false,
    kubelet: { startedMs: 2, isHealthy: true },
    kubeletSpec: { createdMs: 1, updatedMs: 1, unrendered: [] },
    staticPods: isControlPlane
      ? [{ name: "kube-apiserver", image: "", versions: {}, isRendered: true, status }]
      : [],
  };
}

/** Talos calls for machines whose components are always healthy. */
export const HEALTHY_TALOS: Pick<TalosApi, "readComponents" | "probeDns"> = {
  probeDns: () => Promise.resolve(""),
  readComponents: (_target, isControlPlane) => Promise.resolve(fakeComponents(isControlPlane)),
};

/** Kubernetes calls for the same machines, which register no Node. */
export const HEALTHY_KUBERNETES:
  & EvidencePorts["kubernetes"]
  & Pick<KubernetesApi, "list" | "listNodes" | "getFromService"> = {
    getFromService: () => Promise.resolve({ status: 200, text: "", isFromApiServer: false }),
    list: () => Promise.resolve([]),
    listNodes: () => Promise.resolve([]),
    health: () => Promise.resolve({ isReady: true, reason: "" }),
    readNodeEvidence: () => Promise.resolve({ ready: "", reason: "", renewTime: "", pods: {} }),
  };

/** Stores a connected machine that Talos reports as running and ready. */
export async function createRunningMachine(harness: Harness, id: string): Promise<void> {
  await harness.create(Link, id, { nodePublicKey: "boot-1" });
  await harness.create(Machine, id, { managementAddress: "fdae::2", connected: true });
  await harness.create(TalosSessionStatus, id, { connected: true, boot: "boot-1" });
  const spec = { stage: Stage.MACHINE_STAGE_RUNNING, status: { ready: true } };
  await harness.create(TalosMachineStatus, `${id}/machine`, spec, {
    labels: { [LABEL_CACHED_MACHINE]: id },
  });
}

/** The status of a running machine. */
export function liveStatus(ready: boolean, reason = "kubelet not healthy"): LiveStatus {
  const status = { ready, unmetConditions: ready ? [] : [{ name: "services", reason }] };
  return create(TalosMachineStatus.schema, { stage: Stage.MACHINE_STAGE_RUNNING, status });
}
