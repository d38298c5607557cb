// SPDX-License-Identifier: AGPL-3.0-or-later

/** The words with which the version list and the doctor say that this server is too old. @module */

import { listedNames } from "../../lib/base/words.ts";
import { compareVersions } from "../../lib/lang/version.ts";
import { SCHEMA_VERSION } from "../../talos/config/schema/schema.ts";
import { isNewerThanSchema } from "../../talos/config/schema/unknown_document.ts";
import { isUnknownTalos } from "../../resources/talos/minors.ts";
import { adviseOnTalosOffer, isNextTalos } from "../../resources/talos/talos_release.ts";

/** The notice of a Talos version; `undefined` if the server knows all its fields. */
export function describeNewerRelease(talos: string): string | undefined {
  if (isUnknownTalos(talos)) {
    return `Talos ${talos} is untested: this Batuta was tested up to Talos ${SCHEMA_VERSION}`;
  }
  return isNewerThanSchema(talos)
    ? `Batuta may be too old for Talos ${talos}: only the machines check fields added after ${SCHEMA_VERSION}`
    : undefined;
}

/** The notice of the factory's releases that are not offered; `undefined` if there are none. */
export function describeWithheld(
  talosByRelease: Readonly<Record<string, string>>,
): string | undefined {
  const releases = Object.keys(talosByRelease);
  if (releases.length === 0) return undefined;
  const newest = releases.toSorted((a, b) => compareVersions(b, a));
  const advice = adviseOnTalosOffer(Object.values(talosByRelease).find(isNextTalos) ?? "");
  return `Batuta is too old to offer the image factory's ${listedNames(newest, 3)}${advice}`;
}
