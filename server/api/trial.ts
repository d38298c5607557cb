// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells what writing resources would do: `batuta ctl apply --dry-run`.
 *
 * Each is judged by the rules of a real write, and as if those before it had been written: a machine
 * set may name the cluster that stands above it in the same file.
 *
 * @module
 */

import { isSameBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import type { Kind, Metadata, Ref } from "../../cosi/resource.ts";
import { RawResource } from "../../cosi/state/raw_resource.ts";
import { decideCreate, decideUpdate } from "../../cosi/state/rules.ts";
import { sameRecord } from "../../cosi/state/same_record.ts";
import { compileSelection } from "../../cosi/state/selection.ts";
import type { ResourceDraft, Selection } from "../../cosi/state/state.ts";
import type { StateView } from "../../cosi/typed.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import { type CallContext, implementService, type Service } from "../../rpc/grpc/service.ts";
import { createPolicy, type PolicyOptions } from "./policy.ts";

/** Options of {@linkcode createTrialService}. */
export interface TrialOptions extends PolicyOptions {
  readonly clock: Clock;
}

/** Creates the service. */
export function createTrialService(options: TrialOptions): Service {
  return implementService(TrialService, {
    apply: async ({ resources }, context) => {
      const tryOne = createTrial(options, context);
      const outcomes: string[] = [];
      for (const wire of resources) {
        try {
          outcomes.push(await tryOne(RawResource.fromWire(wire)));
        } catch (error) {
          if (!(error instanceof CodedError)) throw error;
          return { outcomes, refusal: formatError(error) };
        }
      }
      return { outcomes };
    },
  });
}

type Outcome = "created" | "updated" | "unchanged";

function createTrial(
  { state, clock, ...options }: TrialOptions,
  context: CallContext,
): (draft: ResourceDraft) => Promise<Outcome> {
  const overlay = createOverlay(state);
  const policy = createPolicy({ ...options, state: overlay });
  const now = { seconds: BigInt(Math.floor(clock.nowMs() / 1000)), nanos: 0 };
  return async ({ metadata, protoSpec, yamlSpec }) => {
    const draft = { metadata, protoSpec, yamlSpec };
    try {
      // As in a real apply. Else the words of a refusal would tell whether the resource exists.
      policy.check("get", metadata, context);
    } catch (error) {
      if (codeOf(error) !== "notFound") throw error;
    }
    const stored = overlay.peek(metadata);
    if (stored === undefined) {
      await policy.prepare?.("create", draft, context);
      policy.check("create", metadata, context, draft);
      overlay.put(decideCreate(stored, draft, {}, now));
      return "created";
    }
    if (isSame(stored, draft)) return "unchanged";
    const { labels, annotations } = metadata;
    const next = { ...draft, metadata: { ...stored.metadata, labels, annotations } };
    await policy.prepare?.("update", next, context);
    policy.check("update", metadata, context, next);
    overlay.put(decideUpdate(stored, next, { expectedPhase: "running" }, now));
    return "updated";
  };
}

function isSame(stored: RawResource, { metadata, protoSpec }: ResourceDraft): boolean {
  const { labels, annotations } = stored.metadata;
  return sameRecord(labels, metadata.labels) && sameRecord(annotations, metadata.annotations) &&
    isSameBytes(stored.protoSpec, protoSpec);
}

/** The state with resources on top that are not written. */
interface Overlay extends StateView {
  put(resource: RawResource): void;
}

function createOverlay(state: StateView): Overlay {
  const put = new Map<string, RawResource>();
  const keyOf = ({ namespace, type, id }: Ref): string => JSON.stringify([namespace, type, id]);
  const isOf = ({ namespace, type }: Kind, metadata: Metadata): boolean =>
    metadata.namespace === namespace && metadata.type === type;
  return {
    put: (resource) => void put.set(keyOf(resource.metadata), resource),
    peek: (ref) => put.get(keyOf(ref)) ?? state.peek(ref),
    snapshot: (kind, selection: Selection = {}) => {
      const matches = compileSelection(selection) ?? (() => true);
      const stored = state.snapshot(kind, selection)
        .filter(({ metadata }) => !put.has(keyOf(metadata)));
      const drafted = [...put.values()].filter((resource) =>
        isOf(kind, resource.metadata) && matches(resource)
      );
      return [...stored, ...drafted];
    },
  };
}
