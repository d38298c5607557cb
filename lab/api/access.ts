// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorization in the emulated Talos API: the methods of each role, and the methods available in
 * maintenance mode.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { parseCertificate } from "../../talos/config/secrets/pki.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";

const EXTENDED_KEY_USAGE = "2.5.29.37";
const CLIENT_AUTH = "1.3.6.1.5.5.7.3.2";

/** Methods that readers may call, by service. */
const READER_METHODS: Readonly<Record<string, readonly string[]>> = {
  "cosi.resource.State": ["Get", "List", "Watch"],
  "machine.MachineService": [
    "CPUFreqStats",
    "CPUInfo",
    "Containers",
    "DiskStats",
    "DiskUsage",
    "Dmesg",
    "EtcdAlarmList",
    "EtcdMemberList",
    "EtcdStatus",
    "Events",
    "Hostname",
    "ImageList",
    "List",
    "LoadAvg",
    "Logs",
    "LogsContainers",
    "Memory",
    "Mounts",
    "Netstat",
    "NetworkDeviceStats",
    "Processes",
    "ServiceList",
    "Stats",
    "SystemStat",
    "Version",
  ],
  "cluster.ClusterService": ["HealthCheck"],
  "machine.ImageService": ["List"],
  // The handlers of Destroy and BlockDeviceWipe admit readers only in maintenance mode.
  "machine.MDService": ["Destroy"],
  "storage.StorageService": ["BlockDeviceWipe", "Disks"],
  "time.TimeService": ["Time"],
};

/** Methods that operators may call in addition to those of readers. */
const OPERATOR_METHODS: Readonly<Record<string, readonly string[]>> = {
  "machine.MachineService": [
    "EtcdAlarmDisarm",
    "EtcdDefragment",
    "EtcdSnapshot",
    "ImagePull",
    "PacketCapture",
    "Reboot",
    "Restart",
    "ServiceRestart",
    "ServiceStart",
    "ServiceStop",
    "Shutdown",
  ],
  "machine.ImageService": ["Pull"],
  // Readers may call it too up to Talos 1.14.2.
  "time.TimeService": ["TimeCheck"],
};

/** The methods of the separate maintenance server of Talos up to 1.12. */
const MAINTENANCE_METHODS: Readonly<Record<string, readonly string[]>> = {
  "cosi.resource.State": ["Get", "List", "Watch"],
  "machine.MachineService": [
    "ApplyConfiguration",
    "MetaDelete",
    "MetaWrite",
    "Reset",
    "Upgrade",
    "Version",
  ],
  "storage.StorageService": ["BlockDeviceWipe", "Disks"],
};

/** Whether a caller with these roles may call a method. */
export function mayCall(roles: ReadonlySet<string>, service: string, method: string): boolean {
  if (roles.has("os:admin")) return true;
  const listed = (table: Readonly<Record<string, readonly string[]>>): boolean =>
    table[service]?.includes(method) ?? false;
  if (roles.has("os:operator") && (listed(OPERATOR_METHODS) || listed(READER_METHODS))) return true;
  if (roles.has("os:reader") && listed(READER_METHODS)) return true;
  if (method === "EtcdSnapshot" && roles.has("os:etcd:backup")) return true;
  return roles.has("os:meta:writer") && (method === "MetaWrite" || method === "MetaDelete");
}

/** The roles of one call. An impersonator has exactly the roles that it names. */
export function rolesOfCall(
  own: ReadonlySet<string>,
  { metadata }: Pick<Caller, "metadata">,
): ReadonlySet<string> {
  if (!own.has("os:impersonator") || !metadata.has("talos-role")) return own;
  return new Set(metadata.getAll("talos-role").map(String));
}

/** Whether the separate maintenance server of Talos up to 1.12 implements a method. */
export function isMaintenanceMethod(service: string, method: string): boolean {
  return MAINTENANCE_METHODS[service]?.includes(method) ?? false;
}

/**
 * Returns the roles in a client certificate. The caller must have verified its issuer.
 *
 * @param pem The certificate.
 * @throws CodedError `unauthenticated` unless the certificate is for exactly `clientAuth`.
 */
export function rolesOfCertificate(pem: string): Set<string> {
  const certificate = parseCertificate(pem);
  const extension: object | null = certificate.getExtension(EXTENDED_KEY_USAGE);
  const usages = extension !== null && "usages" in extension && Array.isArray(extension.usages)
    ? extension.usages
    : [];
  if (usages.length !== 1 || usages[0] !== CLIENT_AUTH) {
    throw new CodedError(
      "unauthenticated",
      "Client certificate refused: its extended key usage must be exactly clientAuth",
    );
  }
  return new Set(certificate.subjectName.getField("O"));
}
