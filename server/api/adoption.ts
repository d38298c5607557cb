// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The writes of a cluster import: the secrets bundle, which clients can write but never read, and
 * the corrections to the resources that `omnictl cluster import` creates.
 *
 * @module
 */

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import type { Kind } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { parallelismOf } from "../../controllers/rollout/scheduling/parallelism.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../resources/labels.ts";
import { cleanImportedPatch } from "../../talos/config/patch/imported.ts";
import { type Bundle, bundleFromYaml } from "../../talos/config/secrets/bundle.ts";
import { checkSigningCas } from "../../talos/config/secrets/signing_cas.ts";
import type { Decompressor } from "./compression/dictionary.ts";
import { describeUnknownField, listUnknownFields } from "../../lib/base/unknown_fields.ts";

/** A bundle with RSA keys has about 30 KiB. */
const MAX_BUNDLE_BYTES = 256 << 10;

/** Whether a client creates or deletes the secrets bundle of an import. */
export function writesImportedSecrets(verb: AccessVerb, { namespace, type }: Kind): boolean {
  return type === ImportedClusterSecret.type && namespace === ImportedClusterSecret.namespace &&
    ["create", "teardown", "destroy"].includes(verb);
}

/** Throws `invalidArgument` if a draft of ImportedClusterSecrets is no usable secrets bundle. */
export function checkImportedSecrets({ metadata, protoSpec }: ResourceDraft): void {
  if (metadata.type !== ImportedClusterSecret.type) return;
  const refusal = (rule: string): CodedError =>
    new CodedError("invalidArgument", `Cannot create ${metadata.type} "${metadata.id}": ${rule}`);
  if (protoSpec.length > MAX_BUNDLE_BYTES) throw refusal("spec.data must be at most 256 KiB");
  let bundle: Bundle;
  try {
    bundle = bundleFromYaml(fromBinary(ImportedClusterSecret.schema, protoSpec).data);
  } catch {
    // The parser's error may quote a secret.
    throw refusal('spec.data must be a complete secrets bundle, as "talosctl gen secrets" writes');
  }
  const [unknown] = listUnknownFields(
    ImportedClusterSecret.schema,
    fromBinary(ImportedClusterSecret.schema, protoSpec),
    "spec",
  );
  if (unknown !== undefined) throw refusal(`spec ${describeUnknownField(unknown)}`);
  checkSigningCas(bundle);
}

/** Corrects a draft that creates a part of a cluster that is being imported. */
export function withImportDefaults(
  draft: ResourceDraft,
  state: StateView,
  decompressor: Pick<Decompressor, "decompress">,
): ResourceDraft {
  const { metadata } = draft;
  if (metadata.type !== MachineSet.type && metadata.type !== ConfigPatch.type) return draft;
  const cluster = peekResource(state, Cluster, metadata.labels[LABEL_CLUSTER] ?? "");
  if (!isImporting(cluster?.metadata) || state.peek(metadata) !== undefined) return draft;
  try {
    const protoSpec = metadata.type === MachineSet.type
      ? withRollingUpdates(draft)
      : withoutManagedSettings(draft, decompressor);
    return { metadata, protoSpec, yamlSpec: draft.yamlSpec };
  } catch {
    // The validation that follows says what is wrong with the draft.
    return draft;
  }
}

/** Without a strategy, all workers but the first would change at once. */
function withRollingUpdates({ protoSpec }: ResourceDraft): Uint8Array {
  const spec = fromBinary(MachineSet.schema, protoSpec);
  if (parallelismOf(spec.updateStrategy, spec.updateStrategyConfig) !== undefined) return protoSpec;
  return toBinary(MachineSet.schema, { ...spec, updateStrategy: Strategy.Rolling });
}

function withoutManagedSettings(
  { metadata: { id, labels }, protoSpec }: ResourceDraft,
  { decompress }: Pick<Decompressor, "decompress">,
): Uint8Array {
  // omnictl names its patches by their order and the machine.
  if (id.replace(/^[12]0-/, "") !== labels[LABEL_CLUSTER_MACHINE]) return protoSpec;
  const { data, compressedData } = fromBinary(ConfigPatch.schema, protoSpec);
  const text = compressedData.length === 0
    ? data
    : new TextDecoder().decode(decompress(compressedData));
  return toBinary(
    ConfigPatch.schema,
    create(ConfigPatch.schema, { data: cleanImportedPatch(text) }),
  );
}
