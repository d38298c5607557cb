// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a join port with TLS also accepts connections without it.
 *
 * The decision is made for a connection, not for a request. A refused connection keeps a machine
 * from sending its tokens. A refused request has disclosed them already, and could lock a disk.
 *
 * @module
 */

import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { decoded, listResources, type StateView } from "../../lib/cosi/typed.ts";
import { formatMachineApiUrl } from "../../lib/lang/config/address.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { joinsInPlaintext, withoutTls } from "../../resources/link/join_transport.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { joinUrlOf, plainJoinUrl } from "../../resources/talos/kernel_arguments.ts";
import type { Config } from "../config/parse_config.ts";
import { KMSStatus } from "../../resources/encryption/kms.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { ANNOTATION_READMIT_FROM_DISK } from "../../resources/labels.ts";

/** Anyone can open a connection, which must not cost the decoding of every MachineStatus. */
const bootUrls = new WeakMap<RawResource, string>();

/** The join URL with which a machine boots; empty if it is unknown. */
function bootUrlOf(status: RawResource): string {
  const known = bootUrls.get(status);
  if (known !== undefined) return known;
  const { kernelCmdline, schematic } = decoded(MachineStatus, status).spec;
  // In maintenance mode, Talos before 1.11 reports its schematic, but not its command line.
  const url = joinUrlOf((kernelCmdline || schematic?.raw || "").split(/[\s"']/)) ?? "";
  bootUrls.set(status, url);
  return url;
}

/**
 * True while a provider or a cluster selects plaintext, a machine boots with such a URL, or a locked
 * machine that the state does not know is expected back.
 */
export function isPlaintextNeeded(
  state: StateView,
  config: Pick<Config, "machineApiAdvertisedUrl" | "formerMachineApiUrls"> & {
    readonly kms: Pick<Config["kms"], "recoveryKeyFiles">;
  },
): boolean {
  if (state.snapshot(InfraProvider).some(joinsInPlaintext)) return true;
  if (state.snapshot(Cluster).some(joinsInPlaintext)) return true;
  const isRecovering = config.kms.recoveryKeyFiles.length > 0 ||
    listResources(state, MachineReadmission)
      .some(({ metadata }) => ANNOTATION_READMIT_FROM_DISK in metadata.annotations);
  if (isRecovering && listResources(state, KMSStatus)[0]?.spec.needsPlaintextJoin) return true;
  const urls = [config.machineApiAdvertisedUrl, ...config.formerMachineApiUrls]
    .filter(({ scheme }) => scheme === "https")
    .map((url) => withoutTls(plainJoinUrl(formatMachineApiUrl(url))));
  // A machine keeps its image after it has left its cluster.
  return state.snapshot(MachineStatus).some((status) => urls.includes(bootUrlOf(status)));
}
