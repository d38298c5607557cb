// SPDX-License-Identifier: AGPL-3.0-or-later

/** An Admin's opt-in to the next minor version of Talos. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { TalosReleaseSpecSchema } from "../../proto/gen/batuta/release_pb.ts";
import { writableFor } from "../access.ts";
import { OF_SERVER } from "../permissions.ts";
import { LAST_KNOWN_MINOR } from "./minors.ts";
import { sh } from "../../lib/base/shell.ts";

/** Offers the image factory's releases of an untested minor version of Talos, which is the ID. */
export const TalosRelease = defineResource({
  type: "TalosReleases.batuta.altlinux.org",
  namespace: "default",
  schema: TalosReleaseSpecSchema,
  writer: "clients",
  permissions: { ...OF_SERVER, write: "Admin" },
  access: writableFor(TalosReleaseSpecSchema, "server/seed/versions.ts"),
});

/** The only minor version that an Admin can opt into. */
export const NEXT_TALOS = `1.${LAST_KNOWN_MINOR + 1}`;

/** Whether a version belongs to {@linkcode NEXT_TALOS}. */
export function isNextTalos(talos: string): boolean {
  return talosMinor(talos) === LAST_KNOWN_MINOR + 1;
}

/** Ends a message about a version that is not offered; empty if no opt-in would help. */
export function adviseOnTalosOffer(talos: string, offered: readonly string[] = []): string {
  if (!isNextTalos(talos) || offered.some(isNextTalos)) return "";
  const command = sh`batuta ctl talos-release offer ${NEXT_TALOS}`;
  return `; an Admin can offer the untested Talos ${NEXT_TALOS} with "${command}"`;
}
