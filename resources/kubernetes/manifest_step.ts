// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The last step of a Kubernetes upgrade: kube-proxy and the other bootstrap manifests, which change
 * only when a user applies them.
 *
 * The phase of a KubernetesUpgradeStatus is `Done` before this step, because clients of the Omni API
 * wait for that phase and only then apply the manifests.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MANIFEST_STEP } from "../labels.ts";

const OPEN_STEPS = ["checking", "pending", "unknown"] as const;

/**
 * `checking`: the comparison is running. `pending`: manifests differ from the cluster. `unknown`:
 * the comparison failed and is retried. `none`: no step is left.
 */
export type ManifestStep = (typeof OPEN_STEPS)[number] | "none";

/** The step that a KubernetesUpgradeStatus with the phase `Done` still needs. */
export function manifestStepOf(
  status: { readonly metadata: Pick<Metadata, "annotations"> } | undefined,
): ManifestStep {
  const value = status?.metadata.annotations[ANNOTATION_MANIFEST_STEP];
  return OPEN_STEPS.find((step) => step === value) ?? "none";
}
