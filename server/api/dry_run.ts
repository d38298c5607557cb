// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `batuta ctl apply --dry-run`: reports what writing resources would do.
 *
 * Each resource is validated like a real write, as if the resources before it had been written. A
 * machine set can therefore refer to a cluster earlier in the same file.
 *
 * @module
 */

import { isSameBytes } from "../../lib/base/bytes.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { withPauseAuthors } from "./pause_author.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { checkDraft, withNameLimits } from "../../lib/cosi/remote/request_limits.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import {
  decideCreate,
  decideTeardown,
  decideUpdate,
  notFound,
} from "../../lib/cosi/state/rules.ts";
import { sameRecord } from "../../lib/cosi/state/same_record.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { implementStrictService, type Service } from "../../lib/rpc/grpc/service.ts";
import { createOverlay, type Overlay } from "./overlay.ts";
import { createPolicy, type PolicyOptions } from "./policy.ts";
import { isRemovable } from "./removals.ts";
import { withRunAs } from "./run_as.ts";
import { cancelsRemoval } from "../../resources/cluster/node_removal.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { withoutAdoptionLocks } from "./adoption_lock.ts";

export interface DryRunOptions extends PolicyOptions {
  readonly clock: Clock;
  /** Adds the checks that the server makes in addition to permissions and validation rules. */
  readonly extendPolicy?: (policy: AccessPolicy) => AccessPolicy;
}

/** Creates the gRPC service for dry runs. */
export function createDryRunService(options: DryRunOptions): Service {
  return implementStrictService(TrialService, {
    apply: async ({ resources }, context) => {
      const trial = createDryRun(options, context);
      const outcomes: string[] = [];
      for (const wire of resources) {
        try {
          outcomes.push(await trial.apply(RawResource.fromWire(wire)));
        } catch (error) {
          if (!(error instanceof CodedError)) throw error;
          return { outcomes, refusal: formatError(error) };
        }
      }
      return { outcomes };
    },
  });
}

/** A dry run: writes go to an overlay, and throw the same errors as real writes. */
export interface DryRun {
  readonly overlay: Overlay;
  /** The clusters that would refuse a write until their adoption has finished. */
  readonly lockedClusters: ReadonlySet<string>;
  /** Reads a resource as a client would. Otherwise an error could reveal whether it exists. */
  find(ref: Ref): RawResource | undefined;
  /** The draft with the accounts that the server would store in it. */
  withAccounts(draft: ResourceDraft): ResourceDraft;
  create(draft: ResourceDraft): Promise<"created">;
  update(draft: ResourceDraft): Promise<"updated">;
  apply(draft: ResourceDraft): Promise<"created" | "updated" | "unchanged">;
  /** Treats the resource as deleted at once, even if a real deletion would take time. */
  delete(ref: Ref): "deleted";
}

const LIMITS = withNameLimits();

/** Starts a dry run with the permissions of the caller. */
export function createDryRun(
  { state, clock, extendPolicy = (policy) => policy, ...options }: DryRunOptions,
  context: Caller,
  { passesAdoptionLocks = false } = {},
): DryRun {
  const overlay = createOverlay(state);
  const policyOf = (view: StateView): AccessPolicy =>
    extendPolicy(createPolicy({ ...options, state: view, committed: state }));
  const lockedClusters = new Set<string>();
  const policy = passesAdoptionLocks
    ? withoutAdoptionLocks(policyOf, overlay, lockedClusters)
    : policyOf(overlay);
  const now = { seconds: BigInt(Math.floor(clock.nowMs() / 1000)), nanos: 0 };
  const accept = async (
    verb: "create" | "update",
    draft: ResourceDraft,
  ): Promise<ResourceDraft> => {
    checkDraft(draft, LIMITS);
    await policy.prepare?.(verb, draft, context);
    policy.check(verb, draft.metadata, context, draft);
    return policy.complete?.(draft, context) ?? draft;
  };
  const trial: DryRun = {
    overlay,
    lockedClusters,
    find(ref) {
      try {
        policy.check("get", ref, context);
      } catch (error) {
        if (codeOf(error) !== "notFound") throw error;
      }
      return overlay.peek(ref);
    },
    withAccounts(draft) {
      const sources = { ...options, state: overlay };
      return withRunAs(sources, withPauseAuthors(sources, draft, context), context);
    },
    async create(sent) {
      const draft = await accept("create", sent);
      overlay.put(decideCreate(overlay.peek(draft.metadata), draft, {}, now));
      return "created";
    },
    async update(sent) {
      const draft = await accept("update", sent);
      const stored = overlay.peek(draft.metadata);
      const isKept = cancelsRemoval(stored?.metadata, draft.metadata);
      overlay.put(decideUpdate(stored, draft, isKept ? {} : { expectedPhase: "running" }, now));
      return "updated";
    },
    async apply({ metadata, protoSpec, yamlSpec }) {
      const draft = { metadata, protoSpec, yamlSpec };
      const stored = trial.find(metadata);
      if (stored === undefined) return await trial.create(draft);
      if (hasSameContent(stored, trial.withAccounts(draft))) return "unchanged";
      const { labels, annotations } = metadata;
      return await trial.update({
        ...draft,
        metadata: { ...stored.metadata, labels, annotations },
      });
    },
    delete(ref) {
      policy.check("teardown", ref, context);
      policy.check("destroy", ref, context);
      const stored = overlay.peek(ref);
      if (stored === undefined) throw notFound(ref);
      if (!isRemovable(ref)) decideTeardown(stored, ref, {}, now);
      overlay.remove(ref);
      return "deleted";
    },
  };
  return trial;
}

/** Whether two resources have the same labels, annotations and encoded spec. */
export function hasSameContent(
  stored: ResourceDraft,
  { metadata, protoSpec }: ResourceDraft,
): boolean {
  const { labels, annotations } = stored.metadata;
  return sameRecord(labels, metadata.labels) && sameRecord(annotations, metadata.annotations) &&
    isSameBytes(stored.protoSpec, protoSpec);
}
