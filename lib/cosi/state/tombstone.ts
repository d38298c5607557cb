// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates tombstone metadata, which has only a namespace, type and ID and represents a resource
 * that does not exist.
 *
 * @module
 */

import type { Metadata } from "../resource.ts";

/** The empty list that all resources share. */
export const EMPTY_LIST: readonly string[] = Object.freeze([]);
/** The empty record that all resources share. */
export const EMPTY_RECORD: Readonly<Record<string, string>> = Object.freeze({});

/** Metadata of a resource that does not exist, as events without a resource carry it. */
export function tombstoneMetadata(namespace: string, type: string, id: string): Metadata {
  return {
    namespace,
    type,
    id,
    version: 0,
    owner: "",
    phase: "running",
    created: undefined,
    updated: undefined,
    finalizers: EMPTY_LIST,
    labels: EMPTY_RECORD,
    annotations: EMPTY_RECORD,
  };
}
