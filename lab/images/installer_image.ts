// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves an installer image reference to a Talos version, a schematic and kernel arguments.
 *
 * Emulated machines contact only a registry on loopback, which is the lab's image factory. Any
 * other image is assumed to exist, with the kernel arguments from the machine's options. A machine
 * without Internet access pulls every image from its mirrors.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Boot } from "../boot/boot.ts";
import type { MachineCore, Quirks } from "../machine_core.ts";
import { ALT_RELEASES, matchesDistribution } from "./alt_orchestra.ts";
import { SCHEMATIC_LABEL } from "./image_registry.ts";
import { pullImage } from "./pull.ts";
import { readSchematic } from "./schematic.ts";

/** An installer image. */
export interface InstallerImage {
  /** The image's Talos version, with the `v` prefix. */
  readonly version: string;
  /** ID of its schematic; empty when it has none. */
  readonly schematic: string;
  /** The text of the schematic, which the installed system shows. */
  readonly schematicText: string;
  /** The image's extra kernel arguments. */
  readonly kernelArgs: string;
}

const PULL_TIMEOUT_MS = 10_000;

/** Whether a fault is injected for this image at the given step. */
export function failsAt(
  { quirks }: MachineCore,
  image: string,
  point: Quirks["badImages"][string],
): boolean {
  return Object.entries(quirks.badImages).some(([text, at]) =>
    at === point && image.includes(text)
  );
}

/** Reads a reference: `host/…installer…[/schematic]:v1.2.3`; `undefined` for one without version. */
export function readInstallerImage(
  image: string,
): Pick<InstallerImage, "version" | "schematic"> | undefined {
  const match = /^(.+):(v?\d+\.\d+[0-9A-Za-z.+-]*)(?:@sha256:[0-9a-f]{64})?$/.exec(image);
  if (match === null) return undefined;
  const [, repository = "", tag = ""] = match;
  const version = tag.startsWith("v") ? tag : `v${tag}`;
  const last = repository.split("/").at(-1) ?? "";
  return {
    version: ALT_RELEASES.get(version) ?? version,
    schematic: /^[0-9a-f]{64}$/.test(last) ? last : "",
  };
}

/**
 * Pulls an installer image.
 *
 * @throws CodedError `invalidArgument` for a reference without a version; `notFound` or
 * `unavailable` if the pull fails.
 */
export async function pullInstaller(
  boot: Boot,
  image: string,
): Promise<InstallerImage> {
  const { core, signal } = boot;
  const reference = readInstallerImage(image);
  if (reference === undefined) {
    throw new CodedError("invalidArgument", `install image "${image}" has no version tag`);
  }
  if (failsAt(core, image, "pull")) {
    throw new CodedError("notFound", `failed to pull image "${image}": not found`);
  }
  if (core.pullsImages) {
    const text = (await pullImage(boot, image))[SCHEMATIC_LABEL];
    return typeof text === "string"
      ? withSchematic(reference, text)
      : { ...reference, schematicText: "", kernelArgs: core.imageArgs };
  }
  const host = /^(?:127\.0\.0\.1|localhost):\d+(?=\/)/.exec(image)?.[0];
  if (host === undefined || reference.schematic === "") {
    return { ...reference, schematicText: "", kernelArgs: core.imageArgs };
  }
  if (!matchesDistribution(image)) {
    throw new CodedError("notFound", `failed to pull image "${image}": not found`);
  }
  const text = await readText(`http://${host}/schematics/${reference.schematic}`, image, signal);
  return withSchematic(reference, text);
}

function withSchematic(
  reference: Pick<InstallerImage, "version" | "schematic">,
  text: string,
): InstallerImage {
  const { kernelArgs } = readSchematic(text);
  return { ...reference, schematicText: text, kernelArgs: kernelArgs.join(" ") };
}

async function readText(url: string, image: string, signal: AbortSignal): Promise<string> {
  let response: Response;
  try {
    response = await fetch(url, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(PULL_TIMEOUT_MS)]),
    });
  } catch (cause) {
    throw new CodedError("unavailable", `failed to pull image "${image}"`, { cause });
  }
  const text = await response.text();
  if (response.ok) return text;
  throw new CodedError("notFound", `failed to pull image "${image}": not found`);
}
