// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The labels and annotations that the server reads or writes.
 *
 * Each comment is published in `docs/reference/annotations.md`. The tag "setting" marks a key that
 * users write, and "status" a key that users may read. A key without a tag is internal state;
 * new state belongs in spec fields. A cluster's settings are in `cluster/settings.ts`.
 *
 * @module
 */

// Ownership.

/** The name of the cluster that the resource belongs to. @setting */
export const LABEL_CLUSTER = "omni.sidero.dev/cluster";
/** The ID of the machine set that the resource belongs to. @setting */
export const LABEL_MACHINE_SET = "omni.sidero.dev/machine-set";
/** On a ConfigPatch: limits the patch to this machine UUID within one cluster. @setting */
export const LABEL_CLUSTER_MACHINE = "omni.sidero.dev/cluster-machine";
/** The UUID of the machine that the resource belongs to, in any cluster. @setting */
export const LABEL_MACHINE = "omni.sidero.dev/machine";
/** Marks a machine set, or one of its machines, as control plane. @setting */
export const LABEL_CONTROL_PLANE_ROLE = "omni.sidero.dev/role-controlplane";
/** Marks a machine set, or one of its machines, as worker. @setting */
export const LABEL_WORKER_ROLE = "omni.sidero.dev/role-worker";
/** The UUID of the cluster. @status */
export const LABEL_CLUSTER_UUID = "omni.sidero.dev/cluster-uuid";
/** On a ClusterStatus: break-glass credentials have been issued. @status */
export const LABEL_TAINTED = "omni.sidero.dev/tainted-by-break-glass";
/** On a ClusterStatus: the cluster was imported, and a CA was not rotated since. @status */
export const LABEL_TAINTED_BY_IMPORT = "omni.sidero.dev/tainted-by-importing";
/** When break-glass credentials were first issued, in Unix seconds. @status */
export const ANNOTATION_TAINTED_AT = "omni.sidero.dev/tainted-by-break-glass-timestamp";
/** On a ClusterMachineStatus: the name of the Kubernetes node. @status */
export const LABEL_NODE_NAME = "omni.sidero.dev/node-name";
/** The git source, or tool such as Terraform, that manages the resource. @status */
export const ANNOTATION_MANAGED_BY_GITOPS = "omni.sidero.dev/managed-by-gitops-tools";

// Host names and addresses.

/** On a Cluster or MachineSet: the pattern of `$(machine:hostname)`, such as `{cluster}-worker-{n}`. @setting */
export const ANNOTATION_HOSTNAME_PATTERN = "batuta.altlinux.org/hostname-pattern";
/** On a Cluster or MachineSet: the pool of `$(machine:address)`; with the suffix `.NAME`, of `$(machine:NAME)`. @setting */
export const ANNOTATION_ADDRESS_POOL = "batuta.altlinux.org/address-pool";

/**
 * On a MachineClass or an InfraProvider: with `true`, Talos is installed over the operating system on
 * a machine's only disk without an acknowledgement. @setting
 */
export const ANNOTATION_OVERWRITE_OS = "batuta.altlinux.org/overwrite-operating-system";

/**
 * On a Cluster or an InfraProvider: `plaintext` gives the cluster's images, or the provider's new
 * machines, the join URL without TLS; or `tls`. Option: `--join-transport` of `cluster set` and
 * `provider set`. @setting
 */
export const ANNOTATION_JOIN_TRANSPORT = "batuta.altlinux.org/join-transport";

// Nodes of machine sets.

/** On a MachineSetNode that a machine class picked. Cluster templates ignore it. @status */
export const LABEL_FROM_CLASS = "omni.sidero.dev/managed-by-machine-set-node-controller";
/** On a MachineSetNode: replace the machine with this UUID, or from the class if empty. @setting */
export const ANNOTATION_REPLACE = "batuta.altlinux.org/replace";
/** On a MachineSetNode: the UUID of the machine that it replaces. */
export const ANNOTATION_REPLACES = "batuta.altlinux.org/replaces";
/** On a MachineSetNode that is being deleted: its set takes it back if it grows beyond this size. */
export const ANNOTATION_SCALED_DOWN = "batuta.altlinux.org/scaled-down";
/** On a MachineSetNode that is being deleted: its removal may start, and can still be canceled. */
export const ANNOTATION_MAY_DRAIN = "batuta.altlinux.org/may-drain";
/** On a MachineSetNode that is being deleted: its removal can no longer be canceled. */
export const ANNOTATION_MAY_LEAVE = "batuta.altlinux.org/may-leave";
/** On a MachineSetNode that is being deleted: what has allowed the wipe of its machine, or `held`. Only the server writes it. */
export const ANNOTATION_WIPE_CONSENT = "batuta.altlinux.org/wipe-consent";
/** On a MachineSet: comma-separated machine UUIDs to remove first on scale-down. @setting */
export const ANNOTATION_LEAVE_FIRST = "batuta.altlinux.org/leave-first";

// Changes of the server's address.

/** On a Link, while former join URLs are served: the host and port of the last join request. */
export const ANNOTATION_JOINED_AT = "batuta.altlinux.org/joined-at";

// Patches.

/** On a ConfigPatch: skip this patch. @setting */
export const LABEL_DISABLED = "omni.sidero.dev/disabled";
/** On a ConfigPatch: clients hide the patch from the list of user patches. @status */
export const LABEL_SYSTEM_PATCH = "omni.sidero.dev/system-patch";

// Kubernetes.

/** On an ExposedService: the first part of its host name. @status */
export const LABEL_SERVICE_ALIAS = "omni.sidero.dev/exposed-service-alias";
/** On a ConfigPatch or KubernetesManifestGroup: the secrets that `$(secret:NAME)` may name, separated by commas; empty keeps such references as text. @setting */
export const ANNOTATION_SECRETS = "batuta.altlinux.org/secrets";
/** On a KubernetesManifestGroup: show the diff, but apply and delete nothing. @setting */
export const ANNOTATION_DRY_RUN = "batuta.altlinux.org/dry-run";
/** On a KubernetesManifestGroup: a new value runs the Helm hooks of a failed event again. @setting */
export const ANNOTATION_RETRY_HOOKS = "batuta.altlinux.org/retry-hooks";
/** On a KubernetesManifestGroup: `true` also applies the objects that another tool manages. @setting */
export const ANNOTATION_OVERWRITE = "batuta.altlinux.org/overwrite";
/** On a KubernetesUpgradeManifestStatus: the first objects that differ. @status */
export const ANNOTATION_OUT_OF_SYNC = "batuta.altlinux.org/out-of-sync";
/**
 * On a KubernetesUpgradeStatus whose bootstrap manifests are not updated yet: `checking`, `pending`
 * or `unknown`.
 *
 * @status
 */
export const ANNOTATION_MANIFEST_STEP = "batuta.altlinux.org/manifest-step";

// Accounts and the server.

/** On a User whose role a label rule has raised: the role without the rules. @status */
export const ANNOTATION_BASE_ROLE = "batuta.altlinux.org/base-role";
/** On the SysVersion: the URL of the server's source code. @status */
export const ANNOTATION_SOURCE_URL = "batuta.altlinux.org/source-url";

// Infrastructure providers.

/** The ID of the infrastructure provider. @status */
export const LABEL_INFRA_PROVIDER_ID = "omni.sidero.dev/infra-provider-id";
/** The ID of the MachineRequest. @status */
export const LABEL_MACHINE_REQUEST = "omni.sidero.dev/machine-request";
/** On a MachineRequest and its machine: the ID of the MachineRequestSet. @status */
export const LABEL_MACHINE_REQUEST_SET = "omni.sidero.dev/machine-request-set";
/** The machine of this request is in a cluster. @status */
export const LABEL_REQUEST_IN_USE = "omni.sidero.dev/machine-request-in-use";
/** The machine of this request has left its cluster. */
export const LABEL_RELEASED = "batuta.altlinux.org/released";
/** The provider is static: it manages existing machines and creates none. @status */
export const LABEL_STATIC_PROVIDER = "omni.sidero.dev/is-static-infra-provider";
/** A static provider manages this machine. @status */
export const LABEL_STATIC_MACHINE = "omni.sidero.dev/is-managed-by-static-infra-provider";
/** The machine of a static provider is neither accepted nor rejected yet. @status */
export const LABEL_ACCEPT_PENDING = "omni.sidero.dev/accept-pending";
/** On a MachineRequest: delete it without its provider. The machine may remain. */
export const ANNOTATION_ABANDONED = "batuta.altlinux.org/abandoned";
/** Why a provider exists that is not in the configuration: `api` or `retired`. */
export const ANNOTATION_PROVIDER_ORIGIN = "batuta.altlinux.org/origin";
/** The MachineSetNode for which a static machine was wiped and started. */
export const ANNOTATION_TAKEN_BY = "batuta.altlinux.org/taken-by";
/** The ID of a power-off request that ended when a cluster allocated or released the machine. */
export const ANNOTATION_ENDED_POWER_OFF = "batuta.altlinux.org/ended-power-off";
/** The version of a static machine's status when its wipe was requested. */
export const ANNOTATION_STATUS_BEFORE_WIPE = "batuta.altlinux.org/status-before-wipe";

// Machines.

/** The machine's tunnel address. @status */
export const LABEL_MACHINE_ADDRESS = "omni.sidero.dev/address";
/** The machine is in no cluster. @status */
export const LABEL_AVAILABLE = "omni.sidero.dev/available";
/** The machine's tunnel is up. @status */
export const LABEL_CONNECTED = "omni.sidero.dev/connected";
/** The machine's tunnel is down. @status */
export const LABEL_DISCONNECTED = "omni.sidero.dev/disconnected";
/** The machine can be added to a cluster now. @status */
export const LABEL_READY_TO_USE = "omni.sidero.dev/ready-to-use";
/** Talos is installed on one of the machine's disks. @status */
export const LABEL_INSTALLED = "omni.sidero.dev/installed";
/** The machine's CPU architecture, for example `amd64`. @status */
export const LABEL_ARCH = "omni.sidero.dev/arch";
/** The machine's CPU vendor, for example `intel`. @status */
export const LABEL_CPU = "omni.sidero.dev/cpu";
/** The machine's number of CPU cores. @status */
export const LABEL_CORES = "omni.sidero.dev/cores";
/** The machine's memory, with a unit. @status */
export const LABEL_MEM = "omni.sidero.dev/mem";
/** The machine's disk space, with a unit. @status */
export const LABEL_STORAGE = "omni.sidero.dev/storage";
/** The speed of the machine's fastest active network link, with a unit. @status */
export const LABEL_NET = "omni.sidero.dev/net";
/** The machine's cloud instance type. @status */
export const LABEL_INSTANCE = "omni.sidero.dev/instance";
/** The machine's cloud region. @status */
export const LABEL_REGION = "omni.sidero.dev/region";
/** The machine's cloud zone. @status */
export const LABEL_ZONE = "omni.sidero.dev/zone";
/** The machine's Talos platform, for example `metal`. @status */
export const LABEL_PLATFORM = "omni.sidero.dev/platform";
/** The Talos version that the machine runs. @status */
export const LABEL_TALOS_VERSION = "omni.sidero.dev/talos-version";
/** The machine refuses the server's credentials. @status */
export const LABEL_INVALID_STATE = "omni.sidero.dev/invalid-state";
/** The machine sends events to the server. @status */
export const LABEL_REPORTING_EVENTS = "omni.sidero.dev/reporting-events";
/** On a resource that is cached from a machine: the machine's UUID. @status */
export const LABEL_CACHED_MACHINE = "batuta.altlinux.org/machine";

// Annotations.

/** On a Cluster, KernelArgs or an install disk: a cluster template manages it. @status */
export const ANNOTATION_FROM_TEMPLATE = "omni.sidero.dev/managed-by-cluster-templates";
/** On a Cluster: blocks changes to the cluster and its deletion. @setting */
export const ANNOTATION_CLUSTER_LOCKED = "omni.sidero.dev/cluster-locked";
/** On a Cluster: its import has not finished, so deleting it resets no machine. @status */
export const ANNOTATION_IMPORT_IN_PROGRESS = "omni.sidero.dev/cluster-import-is-in-progress";
/** On a Cluster that is being imported: its version contract, such as `v1.11`. @setting */
export const ANNOTATION_VERSION_CONTRACT = "batuta.altlinux.org/version-contract";
/** On a Cluster that `omnictl` imports: the Talos version with which it began. @status */
export const ANNOTATION_IMPORT_INITIAL_TALOS =
  "omni.sidero.dev/cluster-import-initial-talos-version";
/** On a Cluster that `omnictl` imports: the Kubernetes version with which it began. @status */
export const ANNOTATION_IMPORT_INITIAL_KUBERNETES =
  "omni.sidero.dev/cluster-import-initial-kubernetes-version";
/** On a resource that was stored before the server knew its type: it has no effect. @status */
export const ANNOTATION_INACTIVE = "batuta.altlinux.org/inactive";
/** On a Cluster that is being imported: unlocking it may change and reboot machines. @setting */
export const ANNOTATION_ACCEPT_IMPORT_CHANGES = "batuta.altlinux.org/accept-import-changes";
/** On a locked Cluster: deleting it leaves its machines running. @setting */
export const ANNOTATION_CLUSTER_DETACH = "batuta.altlinux.org/detach";
/** On a locked Cluster of a template: a sync drops it and an unlock keeps it, so they differ. */
export const ANNOTATION_CLUSTER_LOCK_GUARD = "omni.sidero.dev/cluster-lock-guard";
/** On a locked Cluster: `batuta ctl apply` set the lock, so it may also remove the lock. */
export const ANNOTATION_CLUSTER_LOCKED_BY_APPLY = "omni.sidero.dev/cluster-locked-by-apply";
/** On a MachineReadmission: the only IP address that may join without a join token. @setting */
export const ANNOTATION_READMIT_FROM = "batuta.altlinux.org/readmit-from";
/** On a MachineReadmission: network boot sends the machine to its disk. @setting */
export const ANNOTATION_READMIT_FROM_DISK = "batuta.altlinux.org/readmit-boots-from-disk";
/** On a worker's MachineSetNode: blocks changes to the machine and its removal. @setting */
export const ANNOTATION_MACHINE_LOCKED = "omni.sidero.dev/locked";
/** On a Link: the machine must present its node token to rejoin. */
export const ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN =
  "siderolink.omni.sidero.dev/force-valid-node-unique-token";
/** On a Link: the machine was disconnected and rejoined without its node token. @status */
export const ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN =
  "batuta.altlinux.org/reclaimed-without-node-token";
/** On a TalosVersion or an upgraded machine's options: the Talos version inside the image. */
export const ANNOTATION_TALOS_VERSION = "batuta.altlinux.org/talos-version";
/**
 * The image sources, as JSON. On the FeaturesConfig: those of new clusters. On a
 * ClusterConfigVersion: the cluster's. On a Cluster: the request to move to the server's.
 */
export const ANNOTATION_IMAGE_SOURCES = "batuta.altlinux.org/image-sources";
/** On the FeaturesConfig: the image sources of clusters that an earlier release created. */
export const ANNOTATION_UNPINNED_IMAGE_SOURCES = "batuta.altlinux.org/unpinned-image-sources";
/** On a ConfigPatch of a machine: it also applies while the machine is in maintenance mode. @setting */
export const ANNOTATION_APPLY_IN_MAINTENANCE = "batuta.altlinux.org/apply-in-maintenance";
/** On the Link of a long-disconnected machine: when the Link will be deleted. @status */
export const ANNOTATION_FORGOTTEN_AT = "batuta.altlinux.org/forgotten-at";
/** On a Link: the WireGuard key that an operator has revoked. */
export const ANNOTATION_REVOKED_KEY = "batuta.altlinux.org/revoked-key";
/** On a Link: the UUID that the machine's hardware reports, if that is not the machine's ID. */
export const LABEL_HARDWARE_UUID = "batuta.altlinux.org/hardware-uuid";
/** On a Link: an operator has reset the node token, which is no longer valid. */
export const ANNOTATION_NODE_TOKEN_RESET = "batuta.altlinux.org/node-token-reset";
/** On a JoinToken: the maximum number of machines that may join with it. @setting */
export const ANNOTATION_MAX_USES = "batuta.altlinux.org/max-uses";
/** On a JoinToken: comma-separated UUIDs of the only machines that may use it. @setting */
export const ANNOTATION_FOR_MACHINES = "batuta.altlinux.org/for-machines";
/** On a JoinTokenStatus: how many of the token's limited uses are spent. @status */
export const ANNOTATION_USES = "batuta.altlinux.org/uses";
/** On a JoinTokenStatus: how many machines need the token to rejoin. @status */
export const ANNOTATION_DEPENDENTS = "batuta.altlinux.org/dependents";
/** On a JoinTokenUse: the fingerprint of the token. */
export const LABEL_JOIN_TOKEN = "batuta.altlinux.org/join-token";
/** On an IssuedJoinToken: it is or was the default, so providers may have signed with it. */
export const LABEL_WAS_DEFAULT = "batuta.altlinux.org/was-default";
/** On a SchematicConfiguration: why the requested image is unavailable. @status */
export const ANNOTATION_SCHEMATIC_ERROR = "batuta.altlinux.org/schematic-error";
/** On a ClusterMachineStatus: why the machine is not ready. @status */
export const ANNOTATION_NOT_READY_REASON = "batuta.altlinux.org/not-ready-reason";
/** Set by the server: the reason code that belongs to the message in `not-ready-reason`. */
export const ANNOTATION_NOT_READY_CODE = "batuta.altlinux.org/not-ready-code";
/** On a machine's or a cluster's status: the machine, or a control plane, has been ready once. */
export const ANNOTATION_WAS_READY = "batuta.altlinux.org/was-ready";
/** On a control plane's status: `healthy`, or the problem of its etcd member. @status */
export const ANNOTATION_ETCD_HEALTH = "batuta.altlinux.org/etcd-health";
/** On an EtcdAuditResult: etcd members without a machine, and why they remain. @status */
export const ANNOTATION_ETCD_STRAYS = "batuta.altlinux.org/etcd-strays";
/** On a ClusterConfigVersion: the site revision that was current when the cluster was created. */
export const ANNOTATION_SITE_REVISION = "batuta.altlinux.org/site-revision";
/** On a JoinToken that network boot made: the UUID of its machine. */
export const LABEL_NETBOOT_MACHINE = "batuta.altlinux.org/netboot-machine";
/** On a MachineStatusSnapshot: the last failure that the machine reported. @status */
export const ANNOTATION_LAST_FAILURE = "batuta.altlinux.org/last-failure";

/** On a MachineStatusSnapshot: the system volume that a booting machine cannot open, and why. @status */
export const ANNOTATION_VOLUME_FAILURE = "batuta.altlinux.org/volume-failure";
/** On the copy of a machine's Version: the boot whose resources are stored. @status */
export const ANNOTATION_COPIED_BOOT = "batuta.altlinux.org/copied-boot";
/** On a backup status: the time of the last handled request, in Unix ms. */
export const ANNOTATION_BACKUP_REQUEST = "batuta.altlinux.org/backup-request";
/** On a Link: the virtual address of a tunnel over gRPC; empty for UDP. */
export const LABEL_VIRTUAL_ENDPOINT = "batuta.altlinux.org/virtual-endpoint";
/**
 * On a Cluster, when an Admin creates it: the UUID of a deleted cluster. The new cluster takes over
 * its UUID, its secrets and its etcd backups.
 */
export const ANNOTATION_RESTORE_FROM = "batuta.altlinux.org/restore-from";
