// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports Talos releases that are newer than this server. @module */

import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { describeNewerRelease, describeWithheld } from "../../seed/version_notices.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

/** One finding for the factory's releases that are not offered, and one for each newer cluster. */
export function checkTalosSupport({ state }: Pick<DoctorFacts, "state">): Finding[] {
  const withheld = listResources(state, OfferedTalosVersion)
    .flatMap(({ spec }) => describeWithheld(spec.withheldReleases) ?? [])
    .map((notice) => findingOf(DoctorReason.TalosNewerThanServer(notice), {}));
  const clusters = listResources(state, Cluster).flatMap(({ metadata: { id }, spec }) => {
    const offer = peekResource(state, OfferedTalosVersion, spec.talosVersion);
    const notice = describeNewerRelease(offer ? talosOf(offer) : spec.talosVersion);
    return notice ? findingOf(DoctorReason.TalosNewerThanServer(notice), { cluster: id }) : [];
  });
  return [...withheld, ...clusters];
}
