// SPDX-License-Identifier: AGPL-3.0-or-later

/** The ID and the annotations of a patch or a manifest group that an editor writes. @module */

import { referredSecrets } from "../../../lib/lang/secret_references.ts";
import { ANNOTATION_SECRETS } from "../../../resources/labels.ts";

type Annotations = Readonly<Record<string, string>>;

/**
 * Splits a typed name such as `100-ntp`. IDs set the order and must be unique across clusters.
 * Cluster templates number their patches from 200 and 400.
 */
export function parseItemName(cluster: string, typed: string): { id: string; name: string } {
  const [, weight = "500", rest] = /^(?:(\d{1,3})-)?(.*)/.exec(typed.trim().replace(/\s+/g, "-")) ??
    [];
  const name = rest || "draft";
  return { id: `${weight.padStart(3, "0")}-${cluster}-${name}`, name };
}

/**
 * Lists the secrets that an edited text refers to. Unchanged references leave the annotation alone,
 * because without it they are plain text.
 */
export function withSecretList(
  annotations: Annotations,
  before: string,
  after: string,
): Annotations {
  const [had, has] = [before, after].map((text) => referredSecrets(text).sort().join());
  if (had === has) return annotations;
  const { [ANNOTATION_SECRETS]: _, ...others } = annotations;
  return has ? { ...others, [ANNOTATION_SECRETS]: has } : others;
}
