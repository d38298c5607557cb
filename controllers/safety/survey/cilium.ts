// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads Cilium's ConfigMap, and finds the settings that conflict with the tunnel. @module */

import { create } from "@bufbuild/protobuf";
import { asText, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import {
  type ClusterSurveySpec_Cilium as Cilium,
  ClusterSurveySpec_CiliumSchema as CiliumSchema,
} from "../../../proto/gen/batuta/survey_pb.ts";
import { listOf } from "../../../resources/cluster/setting_syntax.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { CILIUM_CONFIG } from "../network/cilium.ts";

const TUNNEL_INTERFACE = "siderolink";
const MAX_DEVICES = 64;

/** The settings of Cilium; `undefined` if none of these ConfigMaps is Cilium's. */
export function readCilium(configMaps: readonly Tree[]): Cilium | undefined {
  const config = configMaps.find((each) => valueAt(each, "metadata", "name") === CILIUM_CONFIG);
  if (config === undefined) return undefined;
  const valueOf = (key: string): string => asText(valueAt(config, "data", key)).trim();
  const isOn = (key: string): boolean => /^(?:true|strict)$/i.test(valueOf(key));
  return create(CiliumSchema, {
    mtu: /^\d{1,5}$/.test(valueOf("mtu")) ? Number(valueOf("mtu")) : 0,
    devices: listOf(valueOf("devices")).slice(0, MAX_DEVICES),
    forcesDeviceDetection: isOn("force-device-detection"),
    replacesKubeProxy: isOn("kube-proxy-replacement"),
    hasHostFirewall: isOn("enable-host-firewall"),
  });
}

/** A pattern that ends in `+` is a prefix, and one that starts with `!` excludes. */
function selectsTunnel({ devices, forcesDeviceDetection }: Cilium): boolean {
  const excludes = (pattern: string): boolean => pattern.startsWith("!");
  const match = devices.find((pattern) => {
    const name = pattern.replace(/^!/, "");
    return name.endsWith("+")
      ? TUNNEL_INTERFACE.startsWith(name.slice(0, -1))
      : name === TUNNEL_INTERFACE;
  });
  if (match !== undefined) return !excludes(match);
  return forcesDeviceDetection || devices.every(excludes);
}

/** Without a fixed MTU, Cilium takes the smallest one of its interfaces, also for running pods. */
export function findLoweredMtu(cilium: Cilium | undefined): Reason | undefined {
  if (cilium === undefined || cilium.mtu > 0 || !selectsTunnel(cilium)) return undefined;
  return DoctorReason.PodMTULowered(
    `Cilium detects its MTU, so the tunnel's interface ${TUNNEL_INTERFACE} can lower the MTU of ` +
      "every pod to 1280; set the Helm value MTU to that of your network, such as MTU=1500",
  );
}
