// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Regular expressions of sources: RE2, whose time is linear in the text whatever the pattern.
 *
 * @module
 */

import { RE2JS } from "re2js";
import { remembering } from "../remember.ts";

const MAX_LENGTH = 8192;

/** A compiled pattern; `undefined` when it is none. */
export const findPattern = remembering(1000, (source): RE2JS | undefined => {
  try {
    return source.length > MAX_LENGTH ? undefined : RE2JS.compile(source);
  } catch {
    return undefined;
  }
});
