// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds new `extraArgs` that a component may not know. Talos passes them on unchecked. @module */

import { parseDocuments } from "../../../talos/config/documents.ts";
import {
  API_SERVER_FLAGS,
  CONTROLLER_MANAGER_FLAGS,
  KUBELET_FLAGS,
  SCHEDULER_FLAGS,
} from "../../../talos/config/flag_names.ts";
import { settingsOf } from "../../../talos/config/kubernetes_components.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { type CheckLine, lineOfReason } from "../report.ts";
import type { ChangedNode } from "./changed_node.ts";

const KNOWN = [
  ["kubelet", KUBELET_FLAGS],
  ["kube-apiserver", API_SERVER_FLAGS],
  ["kube-controller-manager", CONTROLLER_MANAGER_FLAGS],
  ["kube-scheduler", SCHEDULER_FLAGS],
] as const;

/** These are only warnings, because other versions of Kubernetes have other flags. */
export function checkFlags({ config, wanted, role }: ChangedNode): CheckLine[] {
  if (!wanted.includes("extraArgs")) return [];
  const [before, after] = [parseDocuments(config), parseDocuments(wanted)];
  return KNOWN.filter(([name]) => name === "kubelet" || role === "controlplane").flatMap(
    ([name, known]) => {
      const [old, { flags, isDisabled }] = [settingsOf(before, name), settingsOf(after, name)];
      // Kubernetes reads an underscore as a dash.
      return [...flags.keys()]
        .filter((flag) =>
          !isDisabled && !old.flags.has(flag) && !known.has(flag.replaceAll("_", "-"))
        )
        .flatMap((
          flag,
        ) => [
          lineOfReason(
            "warning",
            CheckReason.UnknownFlag(
              `${name} 1.34 has no flag --${flag}, and exits on a flag that it does not know`,
            ),
          ),
        ]);
    },
  );
}
