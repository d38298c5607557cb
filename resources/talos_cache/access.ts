// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts that the declarations of all cached Talos types share. @module */

import { OF_MACHINE } from "../permissions.ts";

export const HIDDEN = {
  namespace: "talos-mirror",
  writer: "server/sessions/copies.ts",
  access: "hidden",
} as const;

export const READABLE = { ...HIDDEN, access: "readOnly", permissions: OF_MACHINE } as const;
