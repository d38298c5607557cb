// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans and applies change sets: lists of creates, updates and deletions that are authorized and
 * validated as a whole before the first write. `proto/batuta/change_set.proto` has the contract.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { MAX_CHANGES } from "../../controllers/shared/change_port.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import {
  type ApplyChangesReply,
  ApplyChangesReplySchema,
  type ChangePlan,
} from "../../proto/gen/batuta/change_set_pb.ts";
import { ActionSchema, type Change, type PreviewReply } from "../../proto/gen/batuta/preview_pb.ts";
import { describeRisk, unacknowledgedOf } from "../../resources/risk/risk.ts";
import { type DryRun, hasSameContent } from "../api/dry_run.ts";
import { createFilteredView } from "../view/filtered_view.ts";
import { createConfigs } from "../view/preview/configs.ts";
import { forecast } from "../view/preview/forecast.ts";
import { findOwnerWarnings } from "../view/preview/owners.ts";
import { problemOf, replyOf } from "../view/preview/reply.ts";
import type { PreviewOptions } from "../view/preview/service.ts";
import {
  decodeChange,
  type DecodedChange,
  type Requester,
  type Trial,
  tryChange,
  tryChanges,
} from "../view/preview/trial.ts";
import { checkJoiningMachines } from "./joining_machines.ts";
import { hasRenamedDisk, planOf } from "./plan.ts";
import { addResourceDiffs } from "./resource_diffs.ts";
import { isDecryptedSecret, trySecret } from "./secret_steps.ts";
import { withholdConfigs } from "./withheld_configs.ts";
import { forecastForced } from "./write_risks.ts";
import { createWriter, type WriterOptions } from "./writer.ts";
import { TalosExtensions } from "../../resources/media/media.ts";
import { cancelsRemoval } from "../../resources/cluster/node_removal.ts";
import type { WipeConsent } from "../../resources/cluster/wipe_consent.ts";
import { withResizes } from "./resizes.ts";
import { afterAdoption } from "../api/adoption_lock.ts";

export interface ChangeSetOptions extends Omit<PreviewOptions, "state">, WriterOptions {
  /** Replaces `extendPolicy` before a write, for checks that call other systems. */
  readonly extendPolicyToApply?: (policy: AccessPolicy) => AccessPolicy;
}

/** See `ApplyChangesRequest`. */
export interface ApplyOptions {
  readonly force?: boolean;
  readonly fingerprint?: string;
  /** What allows the wipes of the changes. By default that is their plan, if it has a fingerprint. */
  readonly consent?: WipeConsent | undefined;
}

/**
 * Refusals are returned in the plan. Both methods throw only if the request as a whole fails: it is
 * too large, takes too long, or is cancelled.
 */
export interface ChangeSets {
  plan(changes: readonly Change[], requester: Requester): Promise<ChangePlan>;
  /** The plan in the form of `PreviewService`, with a shorter time limit and without resource diffs. */
  preview(changes: readonly Change[], requester: Requester): Promise<PreviewReply>;
  /** See `OwnersReply`. */
  owners(changes: readonly Change[], requester: Requester, comparesFiles?: boolean): string[];
  /** Plans a write that the caller has authorized itself, of a type that clients cannot read. */
  planHidden(resource: RawResource, requester: Requester): Promise<ChangePlan>;
  apply(
    changes: readonly Change[],
    requester: Requester,
    options?: ApplyOptions,
  ): Promise<ApplyChangesReply>;
}

/** Further plans of one identity wait, because each plan holds an overlay in memory. */
const PLANS_PER_IDENTITY = 4;

/** No further configuration is generated after this time; each takes some 20 ms. */
const [GENERATING_MS, PREVIEW_GENERATING_MS] = [15_000, 3_000];

/** Creates the planner and writer. A server has one instance, which detects overlapping sets. */
export function createChangeSets(options: ChangeSetOptions): ChangeSets {
  const { authorizer, talos, decompressor, extendPolicyToApply: extendPolicy } = options;
  const configs = createConfigs(options);
  const write = createWriter(options);
  const turns = createKeyedLock(PLANS_PER_IDENTITY);
  const inTurn = <T>({ caller }: Requester, work: () => Promise<T>): Promise<T> =>
    turns(authorizer.principalOf(caller).identity, work);
  const tryAs = ({ caller }: Requester): typeof tryRepeatable => (dryRun, change) =>
    isDecryptedSecret(change.ref)
      ? trySecret(authorizer, caller, dryRun.overlay, change)
      : tryRepeatable(dryRun, change);
  const fetchExtensions = (talos: string) => options.policy.settle?.(TalosExtensions.type, talos);
  const predict = ({ context, steps }: Trial, generatingMs = GENERATING_MS, hides = false) => {
    const { configs: own, ...limits } = hides ? withholdConfigs(steps, configs) : { configs };
    return forecast(
      { ...context, ...limits, kubernetes: options.kubernetes, fetchExtensions, generatingMs },
      own,
      talos,
      () => checkJoiningMachines(context, own),
    );
  };
  return {
    plan: (changes, requester) =>
      inTurn(requester, async () => {
        const checks = { ...options, passesAdoptionLocks: requester.isDryRun === true };
        const trial = await tryChanges(checks, changes, requester, tryAs(requester)).then(
          withResizes,
        );
        const effects = await predict(asUnlocked(trial), GENERATING_MS, requester.hidesSecrets);
        const plan = planOf(trial, replyOf(trial, effects));
        await addResourceDiffs(plan, trial, decompressor);
        return plan;
      }),
    async preview(changes, requester) {
      const trial = await tryChanges(options, changes, requester);
      const reply = replyOf(trial, await predict(trial, PREVIEW_GENERATING_MS));
      const warnings = findOwnerWarnings(
        options.state,
        trial.context.filteredView,
        trial.steps,
        trial.context.nowMs,
      );
      reply.actions.push(
        ...warnings.map(({ ref, text }) => create(ActionSchema, { ref, text, isWarning: true })),
      );
      return reply;
    },
    owners(changes, { caller }, comparesFiles) {
      const view = createFilteredView(authorizer, options.state, caller);
      const decoded = changes.slice(0, MAX_CHANGES).map(decodeChange);
      return findOwnerWarnings(options.state, view, decoded, options.clock.nowMs(), comparesFiles)
        .map((
          { text },
        ) => text);
    },
    planHidden: (resource, requester) =>
      inTurn(requester, async () => {
        // The write is no step, so that neither a diff nor the fingerprint depends on its content.
        const empty = await tryChanges(options, [], requester);
        const ref = refOf(resource.metadata, resource.metadata.id);
        empty.context.after.put(resource);
        const trial = {
          ...empty,
          context: { ...empty.context, made: [{ index: 0, ref }] },
          outcomes: [options.state.peek(ref) === undefined ? "created" : "updated"],
          versions: [{ ref, version: 0 }],
        };
        return planOf(trial, replyOf(trial, await predict(trial)));
      }),
    async apply(changes, requester, { force = false, fingerprint = "", consent } = {}) {
      const { plan, unforced, ...writes } = await inTurn(requester, async () => {
        const checks = { ...options, ...extendPolicy && { extendPolicy } };
        const trial = await tryChanges(checks, changes, requester, tryAs(requester)).then(
          withResizes,
        );
        const whole = force && fingerprint === "" ? undefined : await predict(trial);
        const unforced = planOf(trial, replyOf(trial, whole));
        const forced = force &&
          await forecastForced(trial, async () => whole ?? await predict(trial));
        const plan = forced ? planOf(trial, replyOf(trial, forced)) : unforced;
        const { steps, deletions } = trial;
        return { plan: { ...plan, fingerprint: unforced.fingerprint }, unforced, steps, deletions };
      });
      if (plan.preview?.problems.length !== 0) return create(ApplyChangesReplySchema, { plan });
      const risks = unacknowledgedOf(plan.preview).map(describeRisk);
      if (risks.length > 0) {
        const text = `Cannot apply the changes without an acknowledgement: ${risks.join("\n")}`;
        const failure = problemOf(0, new CodedError("failedPrecondition", text));
        return create(ApplyChangesReplySchema, { plan, failure });
      }
      const isOutdated = fingerprint !== "" && fingerprint !== plan.fingerprint;
      if (writes.steps.length > 0 && (isOutdated || hasRenamedDisk(options.state, unforced))) {
        const failure = problemOf(0, planChanged());
        return create(ApplyChangesReplySchema, { plan, failure });
      }
      const granted = consent ?? (fingerprint === "" ? undefined : "plan");
      return create(ApplyChangesReplySchema, { plan, ...await write(writes, requester, granted) });
    },
  };
}

/** The refusal of changes whose fingerprint is not the reviewed one. */
function planChanged(): CodedError {
  return new CodedError(
    "aborted",
    "Cannot apply the changes: their plan has changed since it was reviewed; " +
      "nothing was written, so review the new plan",
  );
}

/** A change that must wait for the end of an adoption has the effects of that time: a removal wipes. */
function asUnlocked(trial: Trial): Trial {
  const { context, lockedClusters } = trial;
  if (lockedClusters.size === 0) return trial;
  const before = afterAdoption(context.before, lockedClusters);
  return {
    ...trial,
    context: { ...context, before, after: afterAdoption(context.after, lockedClusters) },
  };
}

/** Treats a change that has already taken effect as unchanged, so that a set can be repeated. */
function tryRepeatable(dryRun: DryRun, change: DecodedChange): string | Promise<string> {
  const stored = dryRun.find(change.ref);
  if (change.verb === "delete") {
    if (stored === undefined) return "unchanged";
    dryRun.delete(change.ref);
    return stored.metadata.phase === "running" ? "deleted" : "unchanged";
  }
  const isKept = change.verb === "update" &&
    cancelsRemoval(stored?.metadata, change.draft.metadata);
  if (stored && !isKept && hasSameContent(stored, dryRun.withAccounts(change.draft))) {
    return "unchanged";
  }
  if (change.verb !== "update" || stored === undefined) return tryChange(dryRun, change);
  // A change set never writes the finalizers, and the phase only to cancel a removal.
  const { version, labels, annotations, phase } = change.draft.metadata;
  const metadata = { ...stored.metadata, version, labels, annotations, ...isKept && { phase } };
  return dryRun.update({ ...change.draft, metadata });
}
