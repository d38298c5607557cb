// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the virtiofs or NFS mount of an ExternalVolumeConfig. @module */

import {
  addError,
  addErrors,
  type Checks,
  isPresent,
  pick,
  pickNumber,
  pickText,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";

/** Checks that the mount fits the type of the file system. */
export function checkExternalMount(checks: Checks, value: Fields): void {
  const type = pickText(value, "filesystemType");
  const hasVirtiofs = isPresent(value, "mount.virtiofs");
  const hasNfs = isPresent(value, "mount.nfs");
  if (type === "virtiofs") {
    const lacksTag = hasVirtiofs && !isPresent(value, "mount.virtiofs.tag");
    addErrors(
      checks,
      [!hasVirtiofs, "mount.virtiofs", "virtiofs mount spec is required"],
      [lacksTag, "mount.virtiofs.tag", "virtiofs tag is required"],
      [hasNfs, "mount.nfs", "NFS mount spec is not allowed with virtiofs filesystem type"],
    );
  } else if (type === "nfs") {
    if (hasNfs) checkNfs(checks, pick(value, "mount.nfs"));
    addErrors(
      checks,
      [!hasNfs, "mount.nfs", "NFS mount spec is required"],
      [
        hasVirtiofs,
        "mount.virtiofs",
        "virtiofs mount spec is not allowed with NFS filesystem type",
      ],
    );
  } else addError(checks, `invalid filesystem type: ${type || "none"}`, "filesystemType");
}

function checkNfs(checks: Checks, nfs: unknown): void {
  const rule = (isBroken: boolean, field: string, message: string): void =>
    addErrors(checks, [isBroken, `mount.nfs.${field}`, message]);
  const path = pickText(nfs, "path");
  const transport = pickText(nfs, "transport");
  const mountTransport = pickText(nfs, "mountTransport");
  const isV4 = pickText(nfs, "version").startsWith("4");
  const isUdp = transport.startsWith("udp");
  const connections = pickNumber(nfs, "connections");
  rule(!isPresent(nfs, "server"), "server", "NFS server is required");
  rule(!path.startsWith("/"), "path", `NFS path ${path ? "must be absolute" : "is required"}`);
  rule(isV4 && isUdp, "transport", "NFSv4 transport must be tcp or tcp6");
  rule(
    transport !== "" && mountTransport !== "" &&
      transport.endsWith("6") !== mountTransport.endsWith("6"),
    "mountTransport",
    "NFS mount transport address family must match NFS transport address family",
  );
  for (
    const [field, problem] of [
      ["mountPort", "mount port is only valid"],
      ["mountTransport", "mount transport is only valid"],
      ["locking", "locking is only configurable"],
    ] as const
  ) rule(isV4 && isPresent(nfs, field), field, `NFS ${problem} with NFSv3`);
  for (const direction of ["read", "write"]) {
    const size = pickNumber(nfs, `${direction}Size`);
    const message = `NFS ${direction} size must be a multiple of 1024 between 1024 and 1048576`;
    rule(size > 1 << 20 || size % 1024 !== 0, `${direction}Size`, message);
  }
  rule(connections > 16, "connections", "NFS connections must be between 1 and 16");
  rule(connections > 0 && isUdp, "connections", "NFS connections require TCP transport");
}
