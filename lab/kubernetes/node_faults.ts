// SPDX-License-Identifier: AGPL-3.0-or-later

/** Kubelet settings that Talos accepts, and that harm a Node although it stays Ready. @module */

import { create } from "@bufbuild/protobuf";
import { asText, asTree, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { parseIp } from "../../lib/lang/ip.ts";
import { NodeIPConfigSpecSchema, NodeIPSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import { DiagnosticSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { isSelected } from "../../talos/outcomes.ts";
import type { Boot } from "../boot/boot.ts";
import { REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { untilAny } from "../signal.ts";
import type { ClusterWorld } from "../world.ts";
import { componentOf, sectionOf } from "./components.ts";

/** How much of each resource an emulated machine has free. */
const FREE_PERCENT = 80;

/** The kubelet's default for `imagefs.available` is 15%, and images are on `/var`. */
const EVICTION_PERCENT = 85;

const DIAGNOSTIC = ["Diagnostics.runtime.talos.dev", "kubelet-csr"] as const;
const NODE_IP = ["NodeIPs.kubernetes.talos.dev", "kubelet"] as const;

/** The Deployments that approve a kubelet's serving certificate. */
const APPROVER = /approver|talos-cloud-controller-manager/;

function kubeletConfigOf(boot: Boot): Tree {
  const { extraConfig, config } = sectionOf(boot, "kubelet");
  return asTree(extraConfig ?? config);
}

/** The conditions of the eviction thresholds that are met. Only percentages are compared. */
export function pressureOf(boot: Boot): string[] {
  const { evictionHard, evictionSoft } = kubeletConfigOf(boot);
  const conditions = [evictionHard, evictionSoft].flatMap((each) => Object.entries(asTree(each)))
    .filter(([, limit]) =>
      asText(limit).endsWith("%") && limit !== "100%" && parseFloat(asText(limit)) > FREE_PERCENT
    )
    .map(([name]) =>
      name === "memory.available"
        ? "MemoryPressure"
        : name === "pid.available"
        ? "PIDPressure"
        : "DiskPressure"
    );
  if (boot.core.quirks.varPercent >= EVICTION_PERCENT) conditions.push("DiskPressure");
  return [...new Set(conditions)];
}

/** Publishes the node IP, and returns whether there is one. Without a match, the old one stays. */
export function publishNodeIp(boot: Boot): boolean {
  const { config, resources, kubernetes, core: { hardware: { address } } } = boot;
  const node = config?.documents.find(({ kind }) => kind === "KubeNodeConfig")?.value;
  const listed = [valueAt(node ?? sectionOf(boot, "kubelet"), "nodeIP", "validSubnets") ?? []]
    .flat().map(String);
  const validSubnets = listed.length > 0 ? listed : ["0.0.0.0/0", "::/0"];
  resources.put(
    "NodeIPConfigs.kubernetes.talos.dev",
    "kubelet",
    NodeIPConfigSpecSchema,
    create(NodeIPConfigSpecSchema, { validSubnets }),
  );
  if (!isSelected(address, validSubnets)) return kubernetes.kubeletSpec !== undefined;
  const addresses = [{ ip: Uint8Array.from(parseIp(address)?.toByteArray() ?? []) }];
  resources.put(...NODE_IP, NodeIPSpecSchema, create(NodeIPSpecSchema, { addresses }), {
    yaml: `addresses:\n  - ${address}\n`,
  });
  return true;
}

/** Whether the kubelet requests a serving certificate, and the cluster has no CSR approver. */
export function lacksServingCertificate(boot: Boot, { objects }: ClusterWorld): boolean {
  const isRotating = kubeletConfigOf(boot).serverTLSBootstrap === true ||
    componentOf(boot, "kubelet").flags.get("rotate-server-certificates")?.[0] === "true";
  return isRotating && !objects.all.keys().some((key) => APPROVER.test(key));
}

/** Reports the kubelet's pending CSR as a diagnostic, until power-off. */
export async function reportDiagnostics(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const [{ core, resources, signal }, { objects }] = [boot, cluster];
  for (;;) {
    const { config } = boot;
    const hasChanged = (): boolean => boot.config !== config;
    const isApproved = (): boolean => !lacksServingCertificate(boot, cluster);
    if (isApproved()) {
      resources.remove(...DIAGNOSTIC);
      await core.changed.until(hasChanged, signal);
    } else if (!await waitUpTo(boot, scaled(boot, REAL_MS.diagnostic), hasChanged)) {
      const message = "kubelet server certificate rotation is enabled, but CSR is not approved";
      resources.put(...DIAGNOSTIC, DiagnosticSpecSchema, create(DiagnosticSpecSchema, { message }));
      await untilAny([core.changed, objects.changed], () => hasChanged() || isApproved(), signal);
    }
  }
}
