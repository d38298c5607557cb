// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the annotations that make a Kubernetes object a Helm hook. @module */

import type { Manifest } from "./manifests.ts";

/** The annotation that lists a hook's events. */
export const HOOK_ANNOTATION = "helm.sh/hook";

const EVENT = /^(?:(?:pre|post)-(?:install|upgrade|delete|rollback)|test(?:-success|-failure)?)$/;

function listOf(text: unknown): string[] {
  return typeof text === "string" ? text.toLowerCase().split(/[\s,]+/).filter(Boolean) : [];
}

function annotationOf({ object }: Manifest, name: string): unknown {
  return Object(Object(object.metadata).annotations)[name];
}

/** The events in the value of {@linkcode HOOK_ANNOTATION}, without those that Helm does not know. */
export function parseHookEvents(text: unknown): string[] {
  return listOf(text).filter((event) => EVENT.test(event));
}

/** Whether an object is a hook of any event. */
export function isHook(manifest: Manifest): boolean {
  return parseHookEvents(annotationOf(manifest, HOOK_ANNOTATION)).length > 0;
}

/** Whether a hook runs until it completes or fails. Any other hook succeeds when it is created. */
export function runsToCompletion({ group, kind }: Manifest): boolean {
  return group === "batch" && kind === "Job" || group === "" && kind === "Pod";
}

function weightOf(hook: Manifest): number {
  const text = String(annotationOf(hook, "helm.sh/hook-weight"));
  return /^[+-]?\d+$/.test(text) ? Number(text) : 0;
}

/** The hooks of an event in the order in which Helm runs them: by weight, name and kind. */
export function hooksOf(manifests: readonly Manifest[], event: string): Manifest[] {
  return manifests
    .filter((each) => parseHookEvents(annotationOf(each, HOOK_ANNOTATION)).includes(event))
    .sort((a, b) =>
      weightOf(a) - weightOf(b) || Number(a.name > b.name) - Number(a.name < b.name) ||
      Number(runsToCompletion(a)) - Number(runsToCompletion(b))
    );
}

/** Whether a hook has a delete policy. A hook without any has `before-hook-creation`. */
export function hasDeletePolicy(
  hook: Manifest,
  policy: "before-hook-creation" | "hook-succeeded" | "hook-failed",
): boolean {
  const policies = listOf(annotationOf(hook, "helm.sh/hook-delete-policy"));
  return policies.length === 0 ? policy === "before-hook-creation" : policies.includes(policy);
}
