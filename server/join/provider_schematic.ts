// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the join CA to the schematic of an infrastructure provider, if that names the join URL.
 *
 * A provider that passes the URL in user data must pass the CA there too, because Talos keeps only
 * the last partial configuration that it reads.
 *
 * @module
 */

import { schematicWithJoinCa } from "../../controllers/config/image/join_ca_arguments.ts";
import { documentsOf } from "../../controllers/config/config_text.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { joinUrlOf, plainJoinUrl } from "../../resources/talos/kernel_arguments.ts";
import { configFacts } from "../../talos/config/documents.ts";
import { embeddedConfigOf, schematicParts } from "../../talos/config/schematic_text.ts";

/** Returns the text unchanged unless the server uses its built-in join CA. */
export function providerSchematic(state: StateView, text: string): string {
  const api = listResources(state, SiderolinkAPIConfig)[0]?.spec;
  if (!api?.joinCa) return text;
  const embedded = configFacts(documentsOf(embeddedConfigOf(text)) ?? []).sideroLinkApiUrl;
  const named = embedded ? plainJoinUrl(embedded) : joinUrlOf(schematicParts(text).args);
  const isOwn = named === plainJoinUrl(api.machineApiAdvertisedUrl);
  return isOwn ? schematicWithJoinCa(text, api.joinCa) : text;
}
