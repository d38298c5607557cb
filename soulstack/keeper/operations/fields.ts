// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validation schemas for the request and reply fields that several API operations share.
 *
 * @module
 */

import * as z from "zod";
import { COVEN as COVEN_FORM } from "../../destiny/source/shapes.ts";
import type { Json } from "../../destiny/value.ts";
import { MAX_TRAIT_LENGTH } from "../../hosts/host_settings.ts";
import { AID as AID_FORM } from "../access/first_operator.ts";
import { mask, maskExceptReferences } from "../../destiny/mask.ts";

export const NAME = z.string().regex(
  /^[a-z0-9][a-z0-9-]{0,62}$/,
  'must be a name such as "web-1", of at most 63 characters',
);
export const AID = z.string().trim().toLowerCase().regex(
  AID_FORM,
  "must be 2 to 128 characters from a-z, 0-9 and ._@-",
);
export const SID = z.string().trim().toLowerCase().overwrite((sid) => sid.replace(/\.$/, "")).min(1)
  .max(253).describe("The fully qualified domain name of a host.");
export const COVEN = z.string().regex(COVEN_FORM.pattern, `must be ${COVEN_FORM.advice}`);
export const COVENS = setOf(COVEN, 64);
export const SIDS = setOf(SID, 10_000);
export const REF = z.string().max(255).regex(
  /^\w[\w./+@-]*$/,
  "must be a tag, a branch or a full commit hash, not a range",
);
export const APPLY_ID = z.string().toUpperCase().regex(
  /^[0-9A-HJKMNP-TV-Z]{26}$/,
  "must be a run ID of 26 characters",
);
export const REASON = z.string().trim().min(1, "must not be empty").max(500);
export const TRAITS = z.record(
  z.string().regex(/^[\w.-]{1,63}$/),
  z.union([
    z.string(),
    z.number(),
    z.boolean(),
    z.array(z.unknown() as z.ZodType<Json>),
    z.record(z.string(), z.unknown() as z.ZodType<Json>),
  ])
    .refine(
      (value) => JSON.stringify(value).length <= MAX_TRAIT_LENGTH,
      `must have at most ${MAX_TRAIT_LENGTH} characters as JSON`,
    ),
);
/** A map of arbitrary values. They need no validation, because requests are parsed from JSON. */
export const VALUES = z.record(z.string(), z.unknown() as z.ZodType<Json>);
const TIME_FORM = 'must be a time such as "2026-01-31T12:00:00Z"';
/** A timestamp. PostgreSQL rejects year 0 and UTC offsets of 16 hours or more. */
export const TIME = z.iso.datetime({ offset: true, error: TIME_FORM }).refine(
  (text) => !/^0000|[+-](?:1[6-9]|2\d):/.test(text),
  TIME_FORM,
);

/** Any string. Mostly used in reply schemas. */
export const TEXT = z.string();
export const TEXTS = z.array(TEXT);
export const MAYBE_TEXT = TEXT.nullable();
export const MASKED = z.unknown().overwrite(mask).describe("Secrets are masked.");
/** An input or a state. */
export const MASKED_VALUES = z.unknown().overwrite(maskExceptReferences).describe(
  "Secrets are masked. A vault: reference is shown.",
);

export const MODULE_NAME = z.string().trim().min(1).max(100).describe("Such as core.cmd.shell.");
export const TAGS = setOf(z.string().trim().min(1).max(100), 100).min(1).optional();

export const AMOUNT = z.string().trim().regex(
  /^(?:[1-9]\d{0,5}|(?:[1-9]\d?|100)%)$/,
  'must be a number such as "5", or a percentage of the targets such as "25%"',
);

/** The fields that narrow a run to some of its hosts and tasks. */
export const SELECTION = {
  limit_hosts: setOf(z.string().max(255), 1000).min(1).optional().describe(
    'Host names, covens or roles, with "*" and "?". "!" before a pattern excludes, "&" intersects.',
  ),
  tags: TAGS.describe("Runs only the tasks with one of these tags."),
  skip_tags: TAGS,
  skip_offline: z.boolean().optional().describe("Leaves out the hosts that are offline."),
  batch: AMOUNT.optional().describe("Completes the run on this many hosts at a time."),
  max_failures: AMOUNT.optional().describe("Starts no more batches once this many hosts failed."),
  close_entries: setOf(z.string().max(255), 1000).min(1).optional().describe(
    'First closes these journal entries without their work: IDs, hosts or "all".',
  ),
};

/** Returns the schema of an optional filter that takes one value, or a list of alternatives. */
export function oneOrMany<T extends z.ZodType>(item: T) {
  return z.union([item, z.array(item).max(100)]).optional();
}

/** Returns the schema of a list from which duplicates are removed. */
export function setOf(item: z.ZodString, most: number): z.ZodArray<z.ZodString> {
  return z.array(item).max(most).overwrite((items) => [...new Set(items)]);
}
