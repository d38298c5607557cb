// SPDX-License-Identifier: AGPL-3.0-or-later

/** The formats of `--output`. */
export const FORMATS = ["table", "wide", "yaml", "json", "name"] as const;
