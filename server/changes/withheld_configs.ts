// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the values of secrets out of a plan for a caller who may only plan.
 *
 * Masking a value is not enough. A patch that puts a secret into a parsed field, such as a CEL
 * expression, would show it piece by piece through the plan's errors and risks. So such a plan
 * generates no configuration in which a change decides where a secret goes.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../lib/base/bytes.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { mapStrings } from "../../lib/lang/secret_references.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret, listedSecrets } from "../../resources/config/config_secret.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { hasChanged } from "../../resources/rules.ts";
import type { Configs } from "../view/preview/configs.ts";
import type { Step } from "../view/preview/trial.ts";

/**
 * The marked form `$(secret:@NAME)` reaches a secret that only another patch lists. YAML escapes can
 * hide it in the text, and a machine's variable can supply all of it but the `:@`.
 */
function mayHaveMarkedReference(documents: readonly unknown[]): boolean {
  let isFound = false;
  mapStrings(documents, (text) => {
    isFound ||= text.includes(":@");
    return text;
  });
  return isFound;
}

function movesSecrets({ draft, replaced }: Step, { patchText }: Configs): boolean {
  if (draft === undefined) return false;
  const { metadata, protoSpec } = draft;
  if (metadata.type !== ConfigPatch.type) return metadata.type === ConfigSecret.type;
  const names = listedSecrets(metadata);
  const isKept = replaced !== undefined && isSameBytes(replaced.protoSpec, protoSpec) &&
    !hasChanged(listedSecrets(replaced.metadata), names);
  if (isKept) return false;
  // A JSON patch can copy and test any field, also the cluster's keys.
  const text = patchText({ metadata, spec: fromBinary(ConfigPatch.schema, protoSpec) });
  if (names.length > 0) return true;
  const documents = parseValues(text);
  return documents.some(Array.isArray) || mayHaveMarkedReference(documents);
}

/** The clusters whose configurations must not be generated, and a generator that keeps to that. */
export function withholdConfigs(
  steps: readonly Step[],
  configs: Configs,
): { readonly withheld: ReadonlySet<string>; readonly configs: Configs } {
  const withheld = new Set(
    steps.filter((step) => movesSecrets(step, configs))
      .flatMap(({ draft }) => draft?.metadata.labels[LABEL_CLUSTER] ?? []),
  );
  const generate: Configs["generate"] = (state, id) =>
    withheld.has(state.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER] ?? "")
      ? Promise.resolve({ waiting: "the plan may not use the cluster's secrets" })
      : configs.generate(state, id);
  return { withheld, configs: { ...configs, generate } };
}
