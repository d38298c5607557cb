// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the join CA to the schematic of an infrastructure provider, which builds its join arguments
 * and user data itself, without a CA.
 *
 * Talos keeps only the last partial configuration that it reads, so a machine cannot have both the CA
 * and the join URL of user data. Moving that URL into the image would give its token to the image
 * factory, and would lose the machine request that the token names.
 *
 * @module
 */

import type { Principal } from "../../access/permissions/principal.ts";
import { schematicWithJoinCa } from "../../controllers/config/image/join_ca_arguments.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { joinUrlOf, plainJoinUrl } from "../../resources/talos/kernel_arguments.ts";
import { WITHOUT_JOIN_CA } from "../../talos/config/join_ca.ts";
import { schematicParts } from "../../talos/config/schematic_text.ts";

/**
 * Returns the text unchanged unless the server uses its built-in join CA.
 *
 * @throws CodedError if a provider's machines could not join with the image.
 */
export function providerSchematic(
  state: StateView,
  text: string,
  { kind }: Pick<Principal, "kind">,
): string {
  const api = listResources(state, SiderolinkAPIConfig)[0]?.spec;
  if (!api?.joinCa) return text;
  const named = joinUrlOf(schematicParts(text).args);
  if (named === undefined && kind === "provider") {
    throw new CodedError(
      "failedPrecondition",
      "Cannot create the image: the provider gives machines their join URL in user data, so they " +
        `cannot trust the server's built-in join CA; ${WITHOUT_JOIN_CA}`,
    );
  }
  const isOwn = named === plainJoinUrl(api.machineApiAdvertisedUrl);
  return isOwn ? schematicWithJoinCa(text, api.joinCa) : text;
}
