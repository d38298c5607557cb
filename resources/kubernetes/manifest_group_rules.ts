// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a KubernetesManifestGroup: its cluster label, its sync mode and its manifests.
 *
 * @module
 */

import { isSameBytes } from "../../lib/base/bytes.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { formatObjectName, objectKey, parseManifests } from "../../lib/lang/yaml/manifests.ts";
import {
  KubernetesManifestGroupSpec_Mode as Mode,
  type KubernetesManifestGroupSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { checkSecrets } from "../config/secret_rules.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { defineRules, onWrite, requireLabel, type Rule } from "../rules.ts";
import { KubernetesManifestGroup } from "./manifests.ts";

type GroupRule = Rule<typeof KubernetesManifestGroupSpecSchema>;

const checkForm: GroupRule = ({ metadata, spec, stored }, refuse) => {
  requireLabel(metadata, LABEL_CLUSTER, refuse);
  const before = stored?.metadata.labels[LABEL_CLUSTER];
  if (before !== undefined && before !== metadata.labels[LABEL_CLUSTER]) {
    refuse(
      `metadata.labels["${LABEL_CLUSTER}"]`,
      `must stay ${before}, because the group's objects are in that cluster`,
    );
  }
  if (spec.mode !== Mode.FULL && spec.mode !== Mode.ONE_TIME) {
    refuse("spec.mode", "must be FULL (1) or ONE_TIME (2)");
  }
};

/**
 * The length limit of a ConfigMap key. A group's inventory is a ConfigMap with one key per object.
 */
const MAX_KEY_LENGTH = 253;

const checkContent: GroupRule = ({ spec, stored }, refuse, { decompress }) => {
  const { data, compressedData, mode } = spec;
  // Content that an earlier release accepted must not block other edits.
  if (
    stored !== undefined && stored.spec.data === data && stored.spec.mode === mode &&
    isSameBytes(stored.spec.compressedData, compressedData)
  ) return;
  try {
    const manifests = parseManifests(
      compressedData.length === 0 ? data : new TextDecoder().decode(decompress(compressedData)),
    );
    const tooLong = manifests.find((manifest) =>
      objectKey({ ...manifest, namespace: manifest.namespace || "default" }).length > MAX_KEY_LENGTH
    );
    if (mode === Mode.FULL && tooLong !== undefined) {
      refuse("spec.data", `needs a shorter name for ${formatObjectName(tooLong)}`);
    }
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    refuse("spec.data", `cannot be applied: ${formatError(error)}`);
  }
};

/** Rules of a KubernetesManifestGroup. */
export const manifestGroupRules = defineRules({
  type: KubernetesManifestGroup,
  form: [onWrite(checkForm), onWrite(checkContent)],
  meaning: [onWrite<typeof KubernetesManifestGroupSpecSchema>(checkSecrets)],
});
