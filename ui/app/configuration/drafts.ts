// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores unapplied config patch edits: complete in memory, and without secrets in `sessionStorage`
 * so that they survive a reload.
 *
 * @module
 */

import { useState } from "react";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { withoutSecrets, withSecrets } from "./draft_secrets.ts";

/** The fields that the user has edited. */
export interface PatchEdits {
  readonly id?: string;
  readonly description?: string;
  readonly scope?: string;
  readonly text?: string;
}

interface Draft extends PatchEdits {
  /** The stored text when editing began. `write` identifies that version of the resource. */
  readonly base: string;
  readonly write: string;
  /** The stored description when the user began to edit it. */
  readonly described?: string;
  readonly savedMs: number;
}

type Stored = Resource<typeof ConfigPatch> | undefined;

const KEPT_MS = 7 * 24 * 3_600_000;
const open = new Map<string, Draft | undefined>();

function originOf(stored: Stored): Pick<Draft, "base" | "write"> {
  return {
    base: stored?.spec.data ?? "",
    write: `${instantMs(stored?.metadata.created)} ${stored?.metadata.version}`,
  };
}

function load(key: string, stored: Stored): Draft | undefined {
  try {
    const kept: Draft | null = JSON.parse(sessionStorage.getItem(key) ?? "null");
    if (kept === null || Date.now() - kept.savedMs > KEPT_MS) {
      return void sessionStorage.removeItem(key);
    }
    const { base, write } = originOf(stored);
    const source = write === kept.write ? base : "";
    return {
      ...kept,
      base: source || withSecrets(kept.base, ""),
      ...kept.text && { text: withSecrets(kept.text, source) },
    };
  } catch {
    // The browser may block access to storage.
    return undefined;
  }
}

function save(key: string, draft: Draft | undefined): void {
  open.set(key, draft);
  try {
    sessionStorage.removeItem(key);
    if (draft === undefined) return;
    const { base, text } = draft;
    sessionStorage.setItem(
      key,
      JSON.stringify({
        ...draft,
        base: withoutSecrets(base, ""),
        text: text && withoutSecrets(text, base),
      }),
    );
  } catch {
    // Storage is blocked or full, so the draft lasts only until the page is closed or reloaded.
  }
}

/** Returns the draft of a stored patch, or of the cluster's new patch. */
export function useDraft(cluster: string, stored: Stored) {
  const key = JSON.stringify(["batuta.draft", cluster, stored?.metadata.id]);
  const [draft, setDraft] = useState(() => open.get(key) ?? load(key, stored));
  const set = (next: Draft | undefined): void => {
    save(key, next);
    setDraft(next);
  };
  const origin = originOf(stored);
  return {
    draft,
    /** True if another user changed the patch text during editing. */
    hasConflict: draft?.text !== undefined && origin.base !== draft.base &&
      origin.base !== draft.text,
    edit: (edits: PatchEdits) =>
      set({
        ...origin,
        ...draft,
        ...draft?.text === undefined && origin,
        ...draft?.description === undefined &&
          { described: stored?.metadata.annotations.description ?? "" },
        ...edits,
        savedMs: Date.now(),
      }),
    rebase: (text: string) => set({ ...draft, ...origin, text, savedMs: Date.now() }),
    discard: () => set(undefined),
  };
}
