// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets a cluster's API server validate the Jobs of new hooks in a dry run. @module */

import { readCheckJob } from "../../../controllers/safety/evidence/check_job.ts";
import { readHooks } from "../../../controllers/safety/guards/hook_syntax.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";

interface HookJob {
  readonly hook: string;
  readonly phase: "before" | "after";
  readonly text: string;
}

/** After this time, in ms, the plan says that the dry run got no answer. */
const DRY_RUN_MS = 3_000;

function listJobs(state: StateView, ref: Ref): HookJob[] {
  const hooks = readHooks(settingsOf(state.peek(ref)?.metadata).hooks);
  return (typeof hooks === "string" ? [] : hooks).flatMap((hook) =>
    (["before", "after"] as const).map((phase) => ({ hook: hook.name, phase, text: hook[phase] }))
  ).filter(({ text }) => text !== "");
}

/**
 * An invalid Job refuses the change. Any other failure is a warning, because the same change may
 * create the Job's namespace, and a cluster that is down must still take a corrected hook.
 */
export async function tryNewHookJobs(
  context: PreviewContext,
): Promise<{ effects: Effect[]; problems: { change: number; text: string }[] }> {
  const { kubernetes, before, after } = context;
  const effects: Effect[] = [];
  const problems: { change: number; text: string }[] = [];
  if (kubernetes === undefined) return { effects, problems };
  let signal: AbortSignal | undefined;
  for (const { ref, index } of changesToTypes(context, Cluster)) {
    const known = listJobs(before, ref).map(({ text }) => text);
    const added = listJobs(after, ref).filter(({ text }) => !known.includes(text));
    const target = added.length > 0 && await findKubernetesTarget(ref.id, readerOf(before));
    for (const { hook, phase, text } of added) {
      const job = readCheckJob(text);
      if (!target || typeof job === "string") continue;
      const subject = `The ${phase} Job of hook "${hook}"`;
      signal ??= AbortSignal.timeout(DRY_RUN_MS);
      try {
        const run = { ...job, name: `batuta-hook-${hook}-plan`, mark: "plan" };
        await kubernetes.validateJob(target, run, { signal });
      } catch (error) {
        if (codeOf(error) === undefined && !signal.aborted) throw error;
        const cause = signal.aborted ? "the API server did not answer in time" : formatError(error);
        if (codeOf(error) === "invalidArgument") {
          problems.push({ change: index, text: `${subject} is invalid: ${cause}` });
        } else effects.push({ ref, text: `${subject} is not validated: ${cause}.` });
      }
    }
  }
  return { effects, problems };
}
