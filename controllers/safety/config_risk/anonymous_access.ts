// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the health checks of kube-apiserver that its authentication would answer with 401. @module */

import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { apiServerFlagOf, type Documents, isControlPlane, valueOf } from "./fields.ts";
import type { UnusableValue } from "./values.ts";

const ANONYMOUS = "KubeAuthenticationConfig.configuration.anonymous";

function hasApiServerDocument(written: Documents): boolean {
  return written.some(({ kind }) => kind === "KubeAPIServerConfig");
}

function admitsAnonymous(written: Documents, documents: Documents, path: string): boolean {
  if (!hasApiServerDocument(written)) {
    // Talos sets the flag to false, and `extraArgs` can replace that.
    return /^(?:t|true|1)$/i.test(apiServerFlagOf(documents, "anonymous-auth").at(-1) ?? "") ||
      apiServerFlagOf(documents, "authentication-config").length > 0;
  }
  const anonymous = valueOf(written, "KubeAuthenticationConfig", "configuration.anonymous");
  // Without the section, Kubernetes admits anonymous requests on every path.
  if (anonymous === undefined || anonymous === null) return true;
  const paths = pickList(anonymous, "conditions").map((each) => pickText(each, "path"));
  return pick(anonymous, "enabled") === true && (paths.length === 0 || paths.includes(path));
}

/** @param documents The normalized form of `written`. */
export function findRefusedProbes(written: Documents, documents: Documents): UnusableValue[] {
  if (!isControlPlane(written)) return [];
  const refused = ["/livez", "/readyz"].filter((path) =>
    !admitsAnonymous(written, documents, path)
  );
  const hasProbes = hasApiServerDocument(written) &&
    valueOf(written, "KubeAPIServerConfig", "startupProbes") !== false;
  const found: UnusableValue[] = [];
  if (hasProbes && refused.length > 0) {
    found.push({
      path: ANONYMOUS,
      problem: `does not admit the probes of ${refused.join(" and ")}`,
      loss: "kube-apiserver never becomes ready",
      isCertain: true,
      advice: "admit anonymous requests to /livez and /readyz, or set startupProbes: false in " +
        "KubeAPIServerConfig",
    });
  }
  if (valueOf(written, "KubePrismConfig", "readinessCheck") && refused.includes("/readyz")) {
    found.push({
      path: "KubePrismConfig.readinessCheck",
      problem: "needs anonymous access to /readyz, which the API server refuses",
      loss: "KubePrism takes it for unhealthy",
      isCertain: true,
      advice: "admit anonymous requests to /readyz, or turn the check off on all nodes",
    });
  }
  return found;
}
