// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates one Helm hook, reads its result, and applies its delete policy. @module */

import { hasDeletePolicy, runsToCompletion } from "../../../lib/lang/yaml/helm_hooks.ts";
import { holdsData, type Manifest } from "../../../lib/lang/yaml/manifests.ts";
import { MAX_REASON } from "../api_errors.ts";
import { asText, asTree, asTrees, type Tree, valueAt } from "../objects.ts";
import type { ObjectClient } from "./object_client.ts";
import { applyOne, checkOwner, type SyncOptions } from "./sync.ts";

/** The annotation that tells an object of this run from one that an earlier run left. */
const RUN = "batuta.altlinux.org/hook-run";
const TTL = "ttlSecondsAfterFinished";

/** The state of a hook. */
export type HookResult = "running" | "succeeded" | { readonly failure: string };

function runOf(live: Tree | undefined): unknown {
  return valueAt(live, "metadata", "annotations", RUN);
}

function ttlOf(hook: Manifest): unknown {
  return runsToCompletion(hook) ? valueAt(hook.object, "spec", TTL) : undefined;
}

function resultOf(hook: Manifest, live: Tree): HookResult {
  if (!runsToCompletion(hook)) return "succeeded";
  const status = asTree(live.status);
  const end = hook.kind === "Pod"
    ? { ...status, type: status.phase }
    : asTrees(status.conditions).find((each) =>
      each.status === "True" && (each.type === "Complete" || each.type === "Failed")
    );
  if (end?.type === "Complete" || end?.type === "Succeeded") return "succeeded";
  if (end?.type !== "Failed") return "running";
  const { message, reason } = asTree(end);
  return { failure: (asText(message) || asText(reason) || "it failed").slice(0, MAX_REASON) };
}

/** Creates a hook unless this run has done so, and returns its state. Does not wait. */
export async function runHook(
  client: ObjectClient,
  hook: Manifest,
  run: string,
  options: SyncOptions,
): Promise<HookResult> {
  const live = await client.find(hook);
  // A one-time set changes no object that it has not created.
  const isKept = options.onlyCreates && runOf(live) === undefined;
  if (live !== undefined && (runOf(live) === run || isKept)) return resultOf(hook, live);
  // A Job or a Pod cannot run twice, whatever its policy.
  const isRecreated = runsToCompletion(hook) ||
    hasDeletePolicy(hook, "before-hook-creation") && !holdsData(hook);
  if (live !== undefined && isRecreated) {
    if (!valueAt(live, "metadata", "deletionTimestamp")) {
      await checkOwner(client, hook, live, options);
      await client.remove(hook, live);
    }
    if (await client.find(hook) !== undefined) return "running";
  }
  const metadata = asTree(hook.object.metadata);
  const object = {
    ...hook.object,
    metadata: { ...metadata, annotations: { ...asTree(metadata.annotations), [RUN]: run } },
    // A Job that expired before its result was read would run again. `cleanUpHook` sets the TTL.
    ...ttlOf(hook) !== undefined && { spec: { ...asTree(hook.object.spec), [TTL]: undefined } },
  };
  await applyOne(client, { ...hook, object }, [], options);
  return runsToCompletion(hook) ? "running" : "succeeded";
}

/** Deletes a finished hook if it has the policy. Call it only after its result is stored. */
export async function cleanUpHook(
  client: ObjectClient,
  hook: Manifest,
  run: string,
  policy: "hook-succeeded" | "hook-failed",
  { fieldManager }: SyncOptions,
): Promise<void> {
  const live = await client.find(hook);
  if (live === undefined || runOf(live) !== run) return;
  if (valueAt(live, "metadata", "deletionTimestamp")) return;
  if (hasDeletePolicy(hook, policy) && !holdsData(hook)) return await client.remove(hook, live);
  if (ttlOf(hook) === undefined || valueAt(live, "spec", TTL) !== undefined) return;
  const spec = { ...asTree(live.spec), [TTL]: ttlOf(hook) };
  await client.replace(hook, { ...live, spec }, fieldManager);
}
