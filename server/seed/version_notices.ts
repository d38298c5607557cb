// SPDX-License-Identifier: AGPL-3.0-or-later

/** The words with which the version list and the doctor say that this server is too old. @module */

import { compareNames, listedNames } from "../../lib/base/words.ts";
import { SCHEMA_VERSION } from "../../talos/config/schema/schema.ts";
import { isNewerThanSchema } from "../../talos/config/schema/unknown_document.ts";

/** The notice of a Talos version; `undefined` if the server knows all its fields. */
export function describeNewerRelease(talos: string): string | undefined {
  return isNewerThanSchema(talos)
    ? `Batuta may be too old for Talos ${talos}: it refuses fields added after ${SCHEMA_VERSION}`
    : undefined;
}

/** The notice of the factory's releases that are not offered; `undefined` if there are none. */
export function describeWithheld(releases: readonly string[]): string | undefined {
  if (releases.length === 0) return undefined;
  const newest = releases.toSorted((a, b) => compareNames(b, a));
  return `Batuta is too old to offer the image factory's ${listedNames(newest, 3)}`;
}
