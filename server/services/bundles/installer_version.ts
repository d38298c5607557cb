// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the Talos version inside a distribution's release from its installer image. @module */

import { Buffer } from "node:buffer";
import { z } from "zod";
import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { PLAIN_SCHEMATIC } from "../../../controllers/config/install/install_image.ts";
import {
  type Descriptor,
  listContents,
  MANIFEST_TYPES,
  parseJson,
} from "../../../adapters/registry/manifest.ts";
import { connectOrigins, readSmallBody } from "../../../adapters/registry/origin.ts";
import { parseReference, registryUrl } from "../../../adapters/registry/reference.ts";
import type { Config } from "../../config/parse_config.ts";
import { installerName } from "./installer_name.ts";

/** Talos's build puts this label on the image that every installer is derived from. */
const VERSION_LABEL = "alpha.talos.dev/version";
const CONFIG = z.object({
  config: z.object({ Labels: z.record(z.string(), z.string()).nullish() }).nullish(),
});
/** Long, because a factory builds an installer when it is first requested. */
const TIMEOUT_MS = 15 * 60_000;

/**
 * Returns the Talos version, without `v`.
 *
 * @throws CodedError if the image cannot be read, or if its label names no Talos release.
 */
export async function readInstallerVersion(
  { images, imageFactory: { username, password } }: Pick<Config, "images" | "imageFactory">,
  version: string,
  cancel: AbortSignal,
): Promise<string> {
  const signal = AbortSignal.any([cancel, AbortSignal.timeout(TIMEOUT_MS)]);
  const credentials = password &&
    new Secret(Buffer.from(`${username}:${password.reveal()}`).toString("base64"));
  const factory = new URL(images.factory);
  const origins = connectOrigins((host) =>
    host === factory.host ? { url: factory.origin, credentials } : { url: registryUrl(host) }
  );
  // Every release with its own number is recent enough for the present installer names.
  const name = installerName(images, { version, talos: "1.12.0" }, {
    schematic: PLAIN_SCHEMATIC,
    platform: "metal",
    secureBoot: false,
  });
  const image = parseReference(name);
  const read = async ({ mediaType, digest }: Descriptor): Promise<Uint8Array> =>
    MANIFEST_TYPES.includes(mediaType)
      ? (await origins.manifest(image, digest, signal)).bytes
      : await readSmallBody(await origins.blob(image, digest, {}, signal));
  const { descriptor } = await origins.manifest(image, image.digest ?? image.tag ?? "", signal);
  const { contents } = await listContents(descriptor, ["amd64"], read);
  const config = contents.find(({ mediaType }) => /(?:config|image)\.v1\+json$/.test(mediaType));
  const labels = config &&
    parseJson(CONFIG, await read(config), `The configuration of ${name}`).config?.Labels;
  const talos = /^v?(1\.\d{1,3}\.\d{1,3})$/.exec(labels?.[VERSION_LABEL] ?? "")?.[1];
  if (talos !== undefined) return talos;
  const message = `${name} has no Talos release in its label ${VERSION_LABEL}`;
  throw new CodedError("failedPrecondition", message);
}
