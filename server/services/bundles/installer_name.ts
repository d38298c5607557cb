// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names an installer in a bundle as the server names it in machine configurations. @module */

import { installImage } from "../../../controllers/config/install/install_image.ts";
import type { ImageSources } from "../../../lib/lang/distribution.ts";
import { installerTemplateOf } from "../../../lib/lang/template/installer.ts";
import type { BundledInstaller } from "../../../adapters/registry/description.ts";
import { formatReference, parseReference } from "../../../adapters/registry/reference.ts";
import { parseContract } from "../../../talos/config/contract.ts";

export function installerName(
  { factory, installerImage }: Pick<ImageSources, "factory" | "installerImage">,
  { version, talos }: { readonly version: string; readonly talos: string },
  { schematic, platform, secureBoot }: Omit<BundledInstaller, "image">,
): string {
  const fields = {
    Host: new URL(factory).host,
    Platform: platform,
    SecureBoot: secureBoot,
    Schematic: schematic,
    Version: version,
  };
  const image = installImage(fields, parseContract(talos), installerTemplateOf(installerImage));
  return formatReference(parseReference(image));
}
