// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Syncs a set of manifests as `helm upgrade --install` does: the hooks of `pre-install` or
 * `pre-upgrade`, then the ordinary objects, then the hooks of `post-install` or `post-upgrade`.
 *
 * A sync never waits for a hook. It goes as far as it can, and the next one continues from the
 * release record. Hooks are in the inventory, so they are pruned when they leave the set.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { hooksOf, isHook } from "../../../lib/lang/yaml/helm_hooks.ts";
import { isPrerequisite, type Manifest, objectKey } from "../../../lib/lang/yaml/manifests.ts";
import { valueAt } from "../objects.ts";
import { cleanUpHook, runHook } from "./hook.ts";
import { OWN_INVENTORY, ownerOf, readInventory } from "./inventory.ts";
import type { ObjectClient } from "./object_client.ts";
import { deleteRelease, readRelease, type ReleaseRecord, writeRelease } from "./release_record.ts";
import {
  failed,
  type ObjectOutcome,
  syncManifests,
  type SyncOptions,
  withEffectiveNamespaces,
} from "./sync.ts";

/** Identifies the release and the content of a set. */
export interface Release {
  /** The name of the release record. */
  readonly name: string;
  /** A new value starts an upgrade. */
  readonly digest: string;
  /** A new value repeats the hooks of an event that has failed. */
  readonly retry: string;
  /** How much of the set is known to be applied. It counts only while there is no record. */
  readonly applied: "nothing" | "earlierContent" | "thisContent";
}

/** Whether the set, under any name, or Helm has installed one of the objects. */
async function isInstalled(client: ObjectClient, manifests: readonly Manifest[]): Promise<boolean> {
  for (const manifest of manifests.filter((each) => !isPrerequisite(each))) {
    const live = await client.find(manifest).catch((error) => {
      // An aggregated API is unavailable until its own manifests are applied.
      if (client.isCutOff) throw error;
      return undefined;
    });
    const helmRelease = valueAt(live, "metadata", "annotations", "meta.helm.sh/release-name");
    if (helmRelease !== undefined || ownerOf(live).startsWith(OWN_INVENTORY)) return true;
  }
  return false;
}

/** The record to continue with: the stored one, or that of a new installation, upgrade or retry. */
async function nextRecord(
  client: ObjectClient,
  manifests: readonly Manifest[],
  stored: ReleaseRecord | undefined,
  { digest, retry, applied }: Release,
  { inventory, onlyCreates }: SyncOptions,
): Promise<ReleaseRecord> {
  const fresh = { inventory, digest, retry, run: crypto.randomUUID(), succeeded: 0, failure: "" };
  const upgrade = { ...fresh, pre: "pre-upgrade", post: "post-upgrade", step: "pre" };
  if (stored === undefined) {
    const isKnown = onlyCreates
      ? applied !== "nothing"
      : (await readInventory(client, inventory)).size > 0;
    const isUpgrade = isKnown || await isInstalled(client, manifests);
    if (!isUpgrade) return { ...upgrade, pre: "pre-install", post: "post-install" };
    return applied === "thisContent" || onlyCreates ? { ...upgrade, step: "done" } : upgrade;
  }
  if (stored.inventory !== inventory && (await readInventory(client, stored.inventory)).size > 0) {
    throw new CodedError(
      "conflict",
      `Cannot run the Helm hooks: they belong to the inventory "${stored.inventory}"; ` +
        "delete the other manifest group with this name",
    );
  }
  if (stored.digest === digest || onlyCreates && stored.step === "done") {
    if (stored.failure !== "" && stored.retry !== retry) return { ...stored, ...fresh };
    return stored.inventory === inventory ? stored : { ...stored, inventory };
  }
  // An installation that has not finished keeps the events that it has not completed.
  if (stored.step === "pre") return { ...stored, ...fresh };
  if (stored.step === "post") {
    return { ...upgrade, post: stored.post, step: onlyCreates ? "post" : "pre" };
  }
  return upgrade;
}

/** The progress of one sync through its hooks. */
class HookRunner {
  constructor(
    readonly client: ObjectClient,
    readonly manifests: readonly Manifest[],
    readonly name: string,
    readonly options: SyncOptions,
    public record: ReleaseRecord,
  ) {}

  /** The hooks that have not succeeded yet. */
  get due(): Manifest[] {
    const { pre, post, step, succeeded } = this.record;
    const events = step === "pre" ? [pre, post] : step === "post" ? [post] : [];
    return events.flatMap((event) => hooksOf(this.manifests, event)).slice(succeeded);
  }

  async save(change: Partial<ReleaseRecord>): Promise<void> {
    const record = { ...this.record, ...change };
    await writeRelease(this.client, this.name, record, this.options.fieldManager);
    this.record = record;
  }

  /** Continues the current step, and returns the hook that stops it, if any. */
  async advance(): Promise<ObjectOutcome | undefined> {
    const { client, options, record: { step, pre, post } } = this;
    const event = step === "pre" ? pre : post;
    const [hooks, run] = [hooksOf(this.manifests, event), `${event}/${this.record.run}`];
    for (const ref of hooks.slice(this.record.succeeded)) {
      if (this.record.failure !== "") break;
      try {
        const result = await runHook(client, ref, run, options);
        if (result === "running") return { ref, change: "none", hook: result };
        await this.save(result === "succeeded" ? { succeeded: this.record.succeeded + 1 } : result);
      } catch (error) {
        return failed(client, { ref, change: "applied" }, error);
      }
    }
    // A hook may need the earlier ones, such as its ServiceAccount, so all go at the end.
    for (const hook of hooks.slice(0, this.record.succeeded).reverse()) {
      await cleanUpHook(client, hook, run, "hook-succeeded", options);
    }
    const ref = hooks[this.record.succeeded];
    if (ref !== undefined) {
      await cleanUpHook(client, ref, run, "hook-failed", options);
      return { ref, change: "none", hook: "failed", error: `${event}: ${this.record.failure}` };
    }
    await this.save({ step: step === "pre" ? "post" : "done", succeeded: 0 });
  }

  /** Creates the missing namespaces and CRDs, which hooks may need, and returns the failures. */
  async prepare(): Promise<ObjectOutcome[]> {
    const missing = new Set<string>();
    for (const each of this.manifests.filter((each) => isPrerequisite(each) && !isHook(each))) {
      if (await this.client.find(each) === undefined) missing.add(objectKey(each));
    }
    const outcomes = await Array.fromAsync(syncManifests(this.client, this.manifests, {
      ...this.options,
      leftovers: "keep",
      skips: (manifest) => !missing.has(objectKey(manifest)),
    }));
    return outcomes.filter(({ error }) => error !== undefined);
  }
}

/** Runs one sync of a set that may have Helm hooks. Throws if the API is unreachable. */
export async function* syncRelease(
  client: ObjectClient,
  declared: readonly Manifest[],
  options: SyncOptions,
  release: Release,
): AsyncGenerator<ObjectOutcome> {
  const { isDryRun } = options;
  if (!declared.some(isHook)) {
    if (!isDryRun) await deleteRelease(client, release.name);
    return yield* syncManifests(client, declared, options);
  }
  const manifests = await withEffectiveNamespaces(client, declared);
  const stored = await readRelease(client, release.name);
  const record = await nextRecord(client, manifests, stored, release, options);
  const runner = new HookRunner(client, manifests, release.name, options, record);
  if (!isDryRun && record !== stored) await runner.save({});
  let stop: ObjectOutcome | undefined;
  if (!isDryRun && record.step === "pre") {
    stop = (await runner.prepare())[0] ?? await runner.advance();
    if (stop !== undefined) return yield { ...stop, holdsSet: true };
  }
  let isWhole = true;
  for await (const outcome of syncManifests(client, manifests, { ...options, skips: isHook })) {
    isWhole &&= outcome.error === undefined;
    yield outcome;
  }
  if (!isDryRun && isWhole && runner.record.step === "post") stop = await runner.advance();
  const { due } = runner;
  for (const ref of manifests.filter(isHook)) {
    yield ref === stop?.ref
      ? stop
      : { ref, change: "none", ...due.includes(ref) && { hook: "pending" } };
  }
}
