// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records who has paused a rollout, a cluster, all clusters or a git source, whatever the client has sent. @module */

import {
  type DescMessage,
  equals,
  fromBinary,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import {
  type MaintenancePause,
  MaintenancePauseSchema,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GlobalPause,
} from "../../resources/maintenance/cluster_maintenance.ts";
import { endMsOf } from "../../resources/maintenance/pause.ts";
import type { Authorizer } from "./authorizer.ts";

/** The pauses of a spec, by what each holds. */
type Pauses = readonly (readonly [subject: string, pause: MaintenancePause | undefined])[];

type Signer = (draft: ResourceDraft, state: StateView, author: string) => ResourceDraft;

const SIGNERS: ReadonlyMap<string, Signer> = new Map([
  signerOf(ClusterMaintenance, ({ pause }) => [["", pause]]),
  signerOf(GitSource, ({ pause }) => [["", pause]]),
  signerOf(GlobalPause, ({ pause }) => [["", pause]]),
  signerOf(
    ClusterRolloutControl,
    ({ rollouts }) => rollouts.map(({ rollout, pause }) => [rollout, pause]),
  ),
]);

/** Returns the draft with the authors of its pauses, or unchanged if its type has none. */
export function withPauseAuthors(
  { authorizer, state }: { readonly authorizer: Authorizer; readonly state: StateView },
  draft: ResourceDraft,
  caller: Caller,
): ResourceDraft {
  const sign = SIGNERS.get(draft.metadata.type);
  if (sign === undefined) return draft;
  const { kind, identity } = authorizer.principalOf(caller);
  return sign(draft, state, kind === "anonymous" ? "" : nameOf(identity));
}

function signerOf<S extends DescMessage>(
  { type, schema }: ResourceType<S>,
  pausesOf: (spec: MessageShape<S>) => Pauses,
): [string, Signer] {
  return [type, (draft, state, author) => {
    const { metadata } = draft;
    const spec = readSpec(schema, draft);
    const stored = state.peek(metadata)?.decode(schema);
    const earlier = new Map(stored && pausesOf(stored));
    for (const [subject, pause] of pausesOf(spec)) {
      if (pause === undefined) continue;
      const before = earlier.get(subject);
      pause.author = before && keepsAuthor(before, pause) ? before.author : author;
    }
    return { metadata, protoSpec: toBinary(schema, spec), yamlSpec: "" };
  }];
}

function readSpec<S extends DescMessage>(schema: S, { protoSpec }: ResourceDraft): MessageShape<S> {
  try {
    return fromBinary(schema, protoSpec);
  } catch (cause) {
    const message = `The spec is not a valid ${schema.typeName}`;
    throw new CodedError("invalidArgument", message, { cause });
  }
}

/** An unchanged pause keeps its author. So does the reason of one that is only extended. */
function keepsAuthor(before: MaintenancePause, pause: MaintenancePause): boolean {
  const isExtended = before.reason !== "" && before.reason === pause.reason &&
    before.author === pause.author && endMsOf(before) > Date.now();
  return isExtended || equals(MaintenancePauseSchema, before, { ...pause, author: before.author });
}
