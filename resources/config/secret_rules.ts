// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the references of a config patch or a manifest group to write-only secrets. @module */

import { sh } from "../../lib/base/shell.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import {
  isSecretName,
  isTooMuchInserted,
  MAX_INSERTED_MIB,
  referredSecrets,
  SECRET_NAME_RULE,
  SECRET_REFERENCE,
} from "../../lib/lang/secret_references.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER, LABEL_MACHINE } from "../labels.ts";
import type { RuleContext } from "../rules.ts";
import { clusterOfScope, ConfigSecret, listedSecrets, secretId } from "./config_secret.ts";

interface WithText {
  readonly metadata: Metadata;
  readonly spec: { readonly data: string; readonly compressedData: Uint8Array };
}

const FIELD = `metadata.annotations["${ANNOTATION_SECRETS}"]`;

/**
 * Requires that the annotation lists every reference, and only secrets of the own cluster. An empty
 * annotation keeps the references as text.
 */
export function checkSecrets(
  { metadata, spec, stored }: WithText & { readonly stored?: WithText | undefined },
  refuse: Refuse,
  context: RuleContext,
): void {
  const listed = metadata.annotations[ANNOTATION_SECRETS];
  if (listed === "") return;
  if (listed === undefined) {
    // References that are stored as text already may stay so.
    const literal = stored && listedSecrets(stored.metadata).length === 0
      ? referredSecrets(textOf(stored.spec, context))
      : [];
    const name = referredSecrets(textOf(spec, context)).find((each) => !literal.includes(each));
    if (name === undefined) return;
    const scope = metadata.labels[LABEL_CLUSTER];
    const isUnset = scope && context.find(ConfigSecret, secretId(scope, name)) === undefined;
    const advice = isUnset ? `; also run "${sh`batuta ctl secret set ${scope} ${name}`}"` : "";
    return refuse(
      FIELD,
      `must list "${name}", to which spec.data refers, or be "" to keep the reference as text${advice}`,
    );
  }
  const cluster = clusterOfScope(metadata.labels[LABEL_CLUSTER] ?? "");
  if (!cluster || metadata.labels[LABEL_MACHINE] !== undefined) {
    const rule = `needs the label ${LABEL_CLUSTER} and no label ${LABEL_MACHINE}`;
    return refuse(FIELD, `${rule}, because a secret belongs to one cluster`);
  }
  const names = listedSecrets(metadata);
  for (const name of names) {
    if (!isSecretName(name)) refuse(FIELD, `has a name that ${SECRET_NAME_RULE}`, name);
    else if (context.find(ConfigSecret, secretId(cluster, name)) === undefined) {
      const command = sh`batuta ctl secret set ${cluster} ${name}`;
      refuse(FIELD, `names the secret "${name}", which the cluster lacks; run "${command}"`);
    }
  }
  const text = textOf(spec, context);
  for (const name of referredSecrets(text)) {
    if (!names.includes(name)) refuse(FIELD, `must list "${name}", to which spec.data refers`);
  }
  const lengths = new Map(
    names.map((
      name,
    ) => [name, context.find(ConfigSecret, secretId(cluster, name))?.spec.value.length]),
  );
  const inserted = text.matchAll(SECRET_REFERENCE)
    .reduce((sum, [, name = ""]) => sum + (lengths.get(name) ?? 0), 0);
  if (isTooMuchInserted(inserted)) {
    refuse(
      "spec.data",
      `has references to secrets that expand to more than ${MAX_INSERTED_MIB} MiB`,
    );
  }
}

function textOf({ data, compressedData }: WithText["spec"], { decompress }: RuleContext): string {
  try {
    return compressedData.length === 0
      ? data
      : new TextDecoder().decode(decompress(compressedData));
  } catch (error) {
    // The rule for the content reports this.
    if (error instanceof CodedError) return "";
    throw error;
  }
}
