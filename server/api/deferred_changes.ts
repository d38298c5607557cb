// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorizes the entries of a DeferredChangeSet when it is written. The server applies them as the
 * writer's account, which may have more permissions than the token that has written them.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { notFound } from "../../lib/cosi/state/rules.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { Operation } from "../../proto/gen/batuta/preview_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret, secretScopeOf } from "../../resources/config/config_secret.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { DeferredChangeSet } from "../../resources/cluster/deferred_changes.ts";
import { TEMPLATE_TYPES } from "../../resources/templates/existing.ts";
import type { Authorizer } from "./authorizer.ts";

/** Deleting these removes no machine. */
const DELETABLE = [
  ConfigPatch,
  ExtensionsConfiguration,
  KubernetesHealthCheck,
  KubernetesManifestGroup,
];

function isOneOf(types: readonly Omit<Ref, "id">[], ref: Ref): boolean {
  return types.some(({ namespace, type }) => namespace === ref.namespace && type === ref.type);
}

/** Throws unless the caller may make each deferred change now, and a sync could have deferred it. */
export function authorizeDeferredChanges(
  authorizer: Authorizer,
  caller: Caller,
  { metadata, protoSpec }: ResourceDraft,
  state: StateView,
): void {
  if (metadata.type !== DeferredChangeSet.type) return;
  const { entries } = fromBinary(DeferredChangeSet.schema, protoSpec);
  for (const [index, { change, after }] of entries.entries()) {
    const invalid = new CodedError(
      "invalidArgument",
      `Cannot defer change ${
        index + 1
      } of cluster "${metadata.id}": it must create a resource of ` +
        "a template, or delete a patch, extension list, manifest group, health check or secret, " +
        "and may wait only for resources of a template",
    );
    if (!after.every((ref) => isOneOf(TEMPLATE_TYPES, ref))) throw invalid;
    if (change?.operation === Operation.CREATE) {
      const draft = RawResource.fromWire(change.resource);
      if (!isOneOf(TEMPLATE_TYPES, draft.metadata)) throw invalid;
      authorizer.allow(caller, "create", draft.metadata, draft, state);
      continue;
    }
    const ref = change?.operation === Operation.DELETE ? change.ref : undefined;
    if (ref && isOneOf([ConfigSecret], ref) && secretScopeOf(ref) === metadata.id) continue;
    if (ref === undefined || !isOneOf(DELETABLE, ref)) throw invalid;
    authorizer.allow(caller, "destroy", ref, undefined, state);
    if (state.peek(ref) === undefined) throw notFound(ref);
  }
}
