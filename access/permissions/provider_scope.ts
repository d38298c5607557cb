// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorizes infrastructure providers: decides which resources a provider may read and change.
 *
 * @module
 */

import { isSameBytes } from "../../lib/base/bytes.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { sameRecord } from "../../lib/cosi/state/same_record.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_SYSTEM_PATCH,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import {
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { hasChanged } from "../../resources/rules.ts";
import { decodeRequest } from "../../lib/rpc/grpc/service.ts";
import { changedFinalizers, type Scope, type ScopeRequest } from "./scope.ts";
import { InfraMachine, InfraMachineStatus } from "../../resources/provider/infra_machine.ts";

/**
 * The scope of a provider; `undefined` for all resources of the kind. Throws when the scope is
 * empty.
 */
export function providerScope(
  state: StateView,
  id: string,
  { rights: { provider }, isWrite, action }: ScopeRequest,
): Scope | undefined {
  const refusal = (reason: string) =>
    new CodedError("permissionDenied", `Cannot ${action}: ${reason}`);
  if (provider === undefined || isWrite && provider.may === "read") {
    throw refusal("infrastructure providers are not allowed to do this");
  }
  if (provider.by === "all") return undefined;
  const isById = provider.by === "id";
  return {
    basis: id,
    mayName: (name) => !isById || name === id,
    has: (metadata) => (isById ? metadata.id : providerOf(state, metadata)) === id,
    refusal: () =>
      refusal(`its ${isById ? "ID" : `label ${LABEL_INFRA_PROVIDER_ID}`} is not "${id}"`),
    whyForbidden(stored, draft) {
      if (provider.may === "hold" && !(stored && draft && isSameRequest(stored, draft))) {
        return "a provider may change only its own finalizers on this resource";
      }
      if (draft === undefined) return undefined;
      // The server's finalizer keeps a machine alive until it has left etcd.
      if (changedFinalizers(stored, draft).some((name) => !name.startsWith(`${id}.`))) {
        return `a provider may change only finalizers that begin with "${id}."`;
      }
      return findForeign(state, id, stored, draft);
    },
  };
}

/** Providers do not label a machine's status, so it belongs to the provider of the machine. */
function providerOf(state: StateView, metadata: Metadata): string | undefined {
  const bearer = metadata.type === InfraMachineStatus.type
    ? state.peek(refOf(InfraMachine, metadata.id))?.metadata
    : metadata;
  return bearer?.labels[LABEL_INFRA_PROVIDER_ID];
}

function isSameRequest(stored: ResourceDraft, draft: ResourceDraft): boolean {
  const [before, after] = [stored.metadata, draft.metadata];
  const { schema } = before.type === InfraMachine.type ? InfraMachine : MachineRequest;
  // Another protobuf encoder may encode the same spec as different bytes.
  const specOf = ({ protoSpec }: ResourceDraft) => decodeRequest(schema, protoSpec);
  return before.phase === after.phase && sameRecord(before.labels, after.labels) &&
    sameRecord(before.annotations, after.annotations) &&
    (isSameBytes(stored.protoSpec, draft.protoSpec) || !hasChanged(specOf(stored), specOf(draft)));
}

function machineOf({ protoSpec }: ResourceDraft): string {
  return decodeRequest(MachineRequestStatus.schema, protoSpec).id.toLowerCase();
}

function findForeign(
  state: StateView,
  provider: string,
  stored: ResourceDraft | undefined,
  draft: ResourceDraft,
): string | undefined {
  const labelsOf = (type: ResourceType, id = "") => state.peek(refOf(type, id))?.metadata.labels;
  const { type, id, labels } = draft.metadata;
  const isStatus = type === MachineRequestStatus.type;
  if (!isStatus && type !== ConfigPatchRequest.type) return undefined;
  const request = labelsOf(MachineRequest, isStatus ? id : labels[LABEL_MACHINE_REQUEST]);
  if (
    (stored === undefined || request !== undefined) &&
    request?.[LABEL_INFRA_PROVIDER_ID] !== provider
  ) {
    return `it does not refer to a machine request of provider "${provider}"`;
  }
  if (!isStatus) {
    const patch = stored === undefined ? labelsOf(ConfigPatch, id) : undefined;
    return patch && !(LABEL_SYSTEM_PATCH in patch)
      ? "a user's config patch already has this ID"
      : undefined;
  }
  // Deleting the status removes the machine that it names from its cluster.
  const machine = machineOf(draft);
  const link = stored && machineOf(stored) === machine ? undefined : labelsOf(Link, machine);
  if (link === undefined || link[LABEL_INFRA_PROVIDER_ID] === provider) return undefined;
  return `it names a machine that did not join with the token of "${provider}"`;
}
