// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the containerd configurations with which no new pod starts. Running pods stay. @module */

import { asText, asTrees, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";

const LEGACY_PATH = "/etc/cri/conf.d/20-customization.part";

/** The error for a new sandbox. One cause is emulated: Talos has no systemd to manage cgroups. */
export function sandboxError(documents: readonly ConfigDocument[]): string | undefined {
  const parts = documents.flatMap(({ kind, value }) =>
    kind === "CRICustomizationConfig"
      ? [value]
      : asTrees(valueAt(value, "machine", "files")).filter(({ path }) => path === LEGACY_PATH)
  );
  const id = crypto.randomUUID().replaceAll("-", "").repeat(2);
  return parts.some(({ content }) => /^\s*SystemdCgroup\s*=\s*true/m.test(asText(content)))
    ? "Failed to create pod sandbox: rpc error: code = Unknown desc = failed to start sandbox " +
      `"${id}": failed to create containerd task: failed to create shim task: ` +
      "OCI runtime create failed: runc create failed: expected cgroupsPath to be of format " +
      `"slice:prefix:name" for systemd cgroups, got "/k8s.io/${id}" instead`
    : undefined;
}
