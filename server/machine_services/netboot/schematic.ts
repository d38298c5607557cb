// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps join tokens out of the boot files. The schematic of boot media has a token that admits any
 * machine, and an initramfs contains its schematic.
 *
 * @module
 */

import { readAtMost } from "../../../lib/base/bytes.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { withoutJoinToken } from "../../../controllers/config/image/rejoin_schematic.ts";
import { requireSuccess } from "../../../adapters/registry/origin.ts";
import { type FactoryFiles, MAX_BYTES } from "./boot_files.ts";

interface Factory extends Pick<FactoryFiles, "request"> {
  read(id: string, signal: AbortSignal): Promise<string>;
  upload(schematic: Uint8Array, signal: AbortSignal): Promise<string>;
}

/**
 * Returns the ID of the same schematic without join tokens.
 *
 * @throws CodedError `failedPrecondition` if it has a token that cannot be removed.
 */
export async function tokenlessSchematic(
  factory: Factory,
  id: string,
  signal: AbortSignal,
): Promise<string> {
  const text = await factory.read(id, signal).catch((error) => {
    // Older factories do not return schematics.
    if (codeOf(error) !== "invalidArgument") throw error;
  });
  if (text !== undefined) {
    const clean = withoutJoinToken(text);
    return clean === text ? id : await factory.upload(new TextEncoder().encode(clean), signal);
  }
  const { body } = await requireSuccess(await factory.request(id, "cmdline-metal-amd64", signal));
  const bytes = await readAtMost(body, MAX_BYTES.cmdline, "The kernel command line");
  const cmdline = new TextDecoder().decode(bytes);
  if (withoutJoinToken(cmdline) === cmdline) return id;
  throw new CodedError("failedPrecondition", "netboot.schematic must not contain a join token");
}
