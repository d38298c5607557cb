// SPDX-License-Identifier: AGPL-3.0-or-later

/** The annotation that lists the secrets of a patch or a manifest group, for writers that have only its text. @module */

import { referredSecrets } from "../../lib/lang/secret_references.ts";
import { ANNOTATION_SECRETS } from "../labels.ts";

type Annotations = Readonly<Record<string, string>>;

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
