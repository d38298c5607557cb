// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl delete`: marks resources for removal and waits until they are gone.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { type Metadata, type Ref, refOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findRaw } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import {
  checkNotDeclined,
  confirm,
  type ConfirmOptions,
  showBeforeQuestion,
  willAsk,
} from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import {
  applyChanges,
  deleteChange,
  planChanges,
  refusalOf,
  warnOfOwners,
} from "../plan/change_set.ts";
import { resolveResources } from "./type_names.ts";
import { readSelector, readTimeout } from "../usage.ts";
import { usageError } from "../../usage.ts";
import { readHostNames } from "../machine/name.ts";
import type { WaitOptions } from "../wait_options.ts";
import { type DryRunOptions, planDryRun, printDryRun } from "../plan/dry_run.ts";
import { deletionGoal } from "../deletion.ts";
import { waitFor } from "../wait.ts";

/** Options of `delete`. */
interface DeleteOptions extends ConnectOptions, ConfirmOptions, DryRunOptions, WaitOptions {
  readonly namespace?: string;
  readonly selector?: string;
}

/** The delay before the command prints the finalizers that block a deletion. */
const EXPLAIN_AFTER_MS = 2000;
/** The number of concurrent deletions. */
const PARALLEL = 8;

/** The types whose deletion can take machines out of a cluster. */
const ERASING = [Cluster, MachineSet, MachineSetNode, Link, Machine];

/** The number of IDs that the confirmation names. */
const MAX_NAMES = 10;

/** Removes resources by ID or by selector. */
export async function runDelete(
  word: string,
  ids: readonly string[],
  options: DeleteOptions,
): Promise<void> {
  const { selector } = options;
  if ((selector === undefined) === (ids.length === 0)) {
    throw usageError("delete needs either IDs or a selector");
  }
  const query = selector === undefined ? undefined : readSelector(selector);
  const timeoutMs = readTimeout(options.timeout);
  await withState(options, async (state, channel) => {
    const definition = await resolveResources(state, word, ids, options.namespace);
    const { namespace } = definition;
    const kind = { namespace, type: definition.type };
    const found = query === undefined
      ? definition.ids
      : (await state.list(kind, { labelQueries: [query] })).map(({ metadata }) => metadata.id);
    const refs = found.map((id) => ({ ...kind, id }));
    await warnOfOwners(channel, refs.map(deleteChange));
    if (options.dryRun) {
      if (query === undefined) await Promise.all(refs.map((ref) => state.get(ref)));
      if (refs.length === 0) return printDryRun("delete nothing");
      const names = found.map((await readHostNames(state, found)).withUuid);
      return await planDryRun(
        channel,
        refs.map(deleteChange),
        `delete ${definition.displayType}`,
        names,
      );
    }
    checkNotDeclined(options);
    const asks = willAsk(options) && refs.length > 0;
    // A plan ignores a missing resource, but a typo should fail before the question.
    if (asks && refs.length <= MAX_NAMES) await Promise.all(refs.map((ref) => state.get(ref)));
    const ask = async (): Promise<void> => {
      const names = (await readHostNames(state, found)).inText(
        found.slice(0, MAX_NAMES).join(", "),
      );
      const more = found.length > MAX_NAMES ? ` and ${found.length - MAX_NAMES} more` : "";
      await confirm({
        question: `Delete ${definition.displayType} ${names}${more}?`,
        name: kind.type !== Cluster.type
          ? undefined
          : found.length > 1
          ? `${found.length} clusters`
          : found[0],
      }, options);
    };
    const begun = asks ? await beginAsPlanned(state, channel, refs, ask) : undefined;
    await removeAll(state, refs, { wait: options.wait, timeoutMs, begun });
  });
}

/** What remains to be awaited of each deletion that has begun. */
type Begun = ReadonlyMap<Ref, Metadata | undefined>;

/**
 * Shows the plan, and asks. Deletions that can wipe machines then begin with its fingerprint, because
 * a machine set or a cluster can gain machines until the write.
 */
async function beginAsPlanned(
  state: State,
  channel: Channel,
  refs: readonly Ref[],
  ask: () => Promise<void>,
): Promise<Begun | undefined> {
  const { listLosses, whileOutdated } = await import("../plan/consent.ts");
  const isErasing = ERASING.some(({ type }) => type === refs[0]?.type);
  let agreed: ReadonlySet<string> | undefined;
  return await whileOutdated(async () => {
    for (;;) {
      const plan = await planDeletions(channel, refs);
      const losses = new Set(plan ? listLosses(plan) : []);
      if (!agreed?.isSupersetOf(losses)) {
        if (plan) await showEffects(plan);
        agreed = losses;
        await ask();
        continue;
      }
      if (!plan || !isErasing) return undefined;
      const begun = new Map<Ref, Metadata | undefined>();
      for (const ref of refs) begun.set(ref, (await findRaw(state, awaitedOf(ref)))?.metadata);
      const { fingerprint } = plan;
      await applyChanges(channel, refs.map(deleteChange), { force: true, fingerprint });
      return begun;
    }
  });
}

function planDeletions(channel: Channel, refs: readonly Ref[]): Promise<ChangePlan | void> {
  return planChanges(channel, refs.map(deleteChange)).catch((error) => {
    if (codeOf(error) === undefined) throw error;
    console.error(`batuta: the effects are unknown: ${formatError(error)}`);
  });
}

/** Prints the server's plan. A predicted problem is only a warning here, because it stops no deletion. */
async function showEffects(plan: ChangePlan): Promise<void> {
  const { formatEffects } = await import("../plan/print.ts");
  if (plan.resources.every(({ outcome }) => outcome === "refused")) throw refusalOf(plan);
  const problems = plan.preview?.problems.map(({ text }) => `Warning: ${text}`) ?? [];
  for (const text of [formatEffects(plan), ...problems]) {
    if (text !== "") showBeforeQuestion(text, {});
  }
}

/** Begins every deletion before the first wait, because the server continues only those. */
async function removeAll(
  state: State,
  refs: readonly Ref[],
  { wait, timeoutMs, begun }: { wait: boolean; timeoutMs: number; begun: Begun | undefined },
): Promise<void> {
  const untilMs = Date.now() + timeoutMs;
  const say = ({ type, id }: Ref): void =>
    console.log(`${type}/${id} ${wait ? "removed" : "marked for removal"}`);
  const queue = refs.values();
  const remaining = new Map<Ref, Metadata>();
  await Promise.all(Array.from({ length: PARALLEL }, async () => {
    for (const ref of queue) {
      if (!begun && !wait) await state.teardown(ref);
      const left = wait && (begun ? begun.get(ref) : await beginRemoval(state, ref));
      if (left) remaining.set(ref, left);
      else say(ref);
    }
  }));
  for (const [ref, metadata] of remaining) {
    await awaitRemoval(state, metadata, untilMs);
    say(ref);
  }
}

/** The deletion of a Machine is that of its Link. */
function awaitedOf(ref: Ref): Ref {
  return ref.type === Machine.type ? refOf(Link, ref.id) : ref;
}

/** Deletes a resource. Returns it if its finalizers keep it for now. */
export async function beginRemoval(state: State, ref: Ref): Promise<Metadata | undefined> {
  const stored = await state.get(awaitedOf(ref)).catch((error) => {
    // Some resources can be deleted but not read, and the deletion reports any other error.
    if (codeOf(error) === undefined) throw error;
  });
  if (!stored?.metadata.finalizers.length) return void await state.teardownAndDestroy(ref);
  await state.teardown(ref);
  return stored.metadata;
}

/** Waits until a resource is gone, and prints its finalizers if that takes long. */
export async function awaitRemoval(
  state: State,
  metadata: Metadata,
  untilMs: number,
): Promise<void> {
  let explainMs = Date.now() + EXPLAIN_AFTER_MS;
  const explain = ({ type, id, finalizers }: Metadata): void => {
    if (Date.now() < explainMs) return;
    explainMs = Infinity;
    console.error(
      `${type}/${id} waits for ${finalizers.join(", ") || "the server"}; ` +
        `"${sh`batuta ctl explain ${type} ${id}`}" says why`,
    );
  };
  await waitFor(state, deletionGoal(metadata, untilMs, explain));
}
