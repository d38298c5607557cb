// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records who took a machine out of service and when, whatever the client has sent. @module */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { outOfServiceOf } from "../../resources/maintenance/out_of_service.ts";
import type { Authorizer } from "./authorizer.ts";

/** Whoever changes the reason or asks for a shutdown becomes the author. The time stays. */
export function withOutOfServiceAuthor(
  { authorizer, state }: { readonly authorizer: Authorizer; readonly state: StateView },
  draft: ResourceDraft,
  caller: Caller,
): ResourceDraft {
  const { metadata } = draft;
  if (metadata.type !== DisruptionRequest.type) return draft;
  const spec = fromBinary(DisruptionRequest.schema, draft.protoSpec);
  const mark = spec.outOfService;
  if (mark === undefined) return draft;
  const request = peekResource(state, DisruptionRequest, metadata.id);
  const stored = outOfServiceOf(request);
  const isSame = stored?.reason === mark.reason && request?.spec.ticket === spec.ticket &&
    (stored.powerOff || !mark.powerOff);
  const { kind, identity } = authorizer.principalOf(caller);
  mark.author = isSame ? stored.author : kind === "anonymous" ? "" : nameOf(identity);
  mark.since = stored?.since ?? timestampNow();
  return { metadata, protoSpec: toBinary(DisruptionRequest.schema, spec), yamlSpec: "" };
}
