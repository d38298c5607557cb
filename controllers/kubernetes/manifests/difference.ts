// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the change of a Kubernetes object as a unified diff. @module */

import type { ObjectOutcome } from "../../../adapters/kubernetes/manifests/sync.ts";
import { containsValues, maskValues } from "../../../lib/lang/secret_references.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { PATCH_LAYOUT, writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { diffTexts } from "../../../talos/config/diff.ts";

/** `apps/v1.Deployment/kube-system/coredns`, as Omni API clients print it. */
export function pathOf({ ref }: Pick<ObjectOutcome, "ref">): string {
  const api = [ref.group, ref.version].filter((part) => part).join("/");
  return `${api && `${api}.`}${formatObjectName(ref)}`;
}

/**
 * The outcome without the contents of an object that has the value of a write-only secret. Masking
 * the value would not be enough: the other side of the diff may have one that is no longer known.
 */
export function withoutSecretValues(
  outcome: ObjectOutcome,
  values: readonly string[],
): ObjectOutcome {
  const { ref, before, after, error } = outcome;
  const masked = error === undefined ? outcome : { ...outcome, error: maskValues(error, values) };
  if (values.length === 0 || !containsValues(JSON.stringify([before, after]), values)) {
    return masked;
  }
  const { apiVersion = "" } = after ?? before ?? {};
  const { kind, namespace, name } = ref;
  const hidden = (side: string) => ({
    apiVersion,
    kind,
    metadata: namespace === "" ? { name } : { name, namespace },
    content: `(${side}; not shown, because it contains a secret)`,
  });
  return { ...masked, before: before && hidden("old"), ...after && { after: hidden("new") } };
}

/** A unified diff; empty if nothing changes. */
export function differenceOf(outcome: ObjectOutcome): string {
  if (outcome.change === "none") return "";
  const [before = "", after = ""] = [outcome.before, outcome.after].map((object) =>
    object && writeYaml(object as YamlValue, PATCH_LAYOUT)
  );
  const lines = diffTexts(before, after);
  return lines && `--- a/${pathOf(outcome)}\n+++ b/${pathOf(outcome)}\n${lines}`;
}
