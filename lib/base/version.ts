// SPDX-License-Identifier: AGPL-3.0-or-later

/** The version of this build and the location of its source code. @module */

/** The program's semantic version, which the server also reports to clients. */
export const VERSION = "0.7.0";

/**
 * The URL of this build's source code, and the default of `api.sourceUrl`. `deno task release
 * --source-url` sets it.
 */
export const SOURCE_URL: string = "";
