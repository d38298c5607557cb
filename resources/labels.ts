// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Names of labels and annotations that are more than a user's own.
 *
 * @module
 */

// Where a resource belongs.

/** The cluster's name. */
export const LABEL_CLUSTER = "omni.sidero.dev/cluster";
/** The machine set's ID. */
export const LABEL_MACHINE_SET = "omni.sidero.dev/machine-set";
/** On a patch: the machine's UUID, for a machine inside a cluster. */
export const LABEL_CLUSTER_MACHINE = "omni.sidero.dev/cluster-machine";
/** The machine's UUID. */
export const LABEL_MACHINE = "omni.sidero.dev/machine";
/** Present on what belongs to the control plane. */
export const LABEL_CONTROL_PLANE_ROLE = "omni.sidero.dev/role-controlplane";
/** Present on what belongs to workers. */
export const LABEL_WORKER_ROLE = "omni.sidero.dev/role-worker";
/** The cluster's UUID. */
export const LABEL_CLUSTER_UUID = "omni.sidero.dev/cluster-uuid";
/** On a cluster's status: credentials that bypass the server have been issued. */
export const LABEL_TAINTED = "omni.sidero.dev/tainted-by-break-glass";
/** Beside it: when the first were, in seconds since the epoch. */
export const ANNOTATION_TAINTED_AT = "omni.sidero.dev/tainted-by-break-glass-timestamp";
/** The node's name, on the status of a machine in a cluster. */
export const LABEL_NODE_NAME = "omni.sidero.dev/node-name";

// Nodes of machine sets.

/** On a node: the class of its set holds it, and cluster templates pass it over. */
export const LABEL_FROM_CLASS = "omni.sidero.dev/managed-by-machine-set-node-controller";
/** On a node: another machine is to take its place; that one's UUID, or empty for one of the class. */
export const ANNOTATION_REPLACE = "batuta.altlinux.org/replace";
/** On a node: the UUID of the machine whose place it is taking. */
export const ANNOTATION_REPLACES = "batuta.altlinux.org/replaces";
/** On a node that is being removed: it has its turn to leave. */
export const ANNOTATION_MAY_LEAVE = "batuta.altlinux.org/may-leave";
/** On a machine set: the machines that go first when it shrinks, with commas between them. */
export const ANNOTATION_LEAVE_FIRST = "batuta.altlinux.org/leave-first";

// Patches.

/** Present on a patch that is to be skipped. */
export const LABEL_DISABLED = "omni.sidero.dev/disabled";
/** Present on a patch that interfaces do not show among the user's own. */
export const LABEL_SYSTEM_PATCH = "omni.sidero.dev/system-patch";

// Kubernetes.

/** On an exposed service: the first part of its host name. */
export const LABEL_SERVICE_ALIAS = "omni.sidero.dev/exposed-service-alias";
/** On a group of manifests: its differences are shown, and nothing is applied or deleted. */
export const ANNOTATION_DRY_RUN = "batuta.altlinux.org/dry-run";
/** On a ClusterMachine and its configuration, from the first upgrade on: the versions, in JSON. */
export const ANNOTATION_KUBERNETES_VERSIONS = "batuta.altlinux.org/kubernetes-versions";
/** On the status of bootstrap manifests: when they were compared, in ms since the epoch. */
export const ANNOTATION_COMPARED_AT = "batuta.altlinux.org/compared-at";

// Infrastructure providers.

/** The provider's ID. */
export const LABEL_INFRA_PROVIDER_ID = "omni.sidero.dev/infra-provider-id";
/** The machine request's ID. */
export const LABEL_MACHINE_REQUEST = "omni.sidero.dev/machine-request";
/** The set that a request, or the machine of one, is of. */
export const LABEL_MACHINE_REQUEST_SET = "omni.sidero.dev/machine-request-set";
/** A cluster has the machine of a request. */
export const LABEL_REQUEST_IN_USE = "omni.sidero.dev/machine-request-in-use";
/** A cluster had the machine of a request, and gave it up. */
export const LABEL_RELEASED = "batuta.altlinux.org/released";
/** A provider makes no machines: it wipes and switches those that it finds. */
export const LABEL_STATIC_PROVIDER = "omni.sidero.dev/is-static-infra-provider";
/** A machine is of such a provider. */
export const LABEL_STATIC_MACHINE = "omni.sidero.dev/is-managed-by-static-infra-provider";
/** Nobody has accepted or rejected such a machine. */
export const LABEL_ACCEPT_PENDING = "omni.sidero.dev/accept-pending";
/** A request is removed without its provider, whose machine may stay behind. */
export const ANNOTATION_ABANDONED = "batuta.altlinux.org/abandoned";
/** Why a provider exists that the configuration does not name: "api" or "retired". */
export const ANNOTATION_PROVIDER_ORIGIN = "batuta.altlinux.org/origin";
/** The node for which a static machine was wiped and is started. */
export const ANNOTATION_TAKEN_BY = "batuta.altlinux.org/taken-by";
/** The version of a static machine's status when a wipe was asked for. */
export const ANNOTATION_STATUS_BEFORE_WIPE = "batuta.altlinux.org/status-before-wipe";

// Machines.

/** The machine's address in the tunnel. */
export const LABEL_MACHINE_ADDRESS = "omni.sidero.dev/address";
/** Present on a machine that no cluster has. */
export const LABEL_AVAILABLE = "omni.sidero.dev/available";
/** Present while the machine's tunnel is up. */
export const LABEL_CONNECTED = "omni.sidero.dev/connected";
/** Present while the machine's tunnel is down. */
export const LABEL_DISCONNECTED = "omni.sidero.dev/disconnected";
/** Present on a machine that a cluster can take at once. */
export const LABEL_READY_TO_USE = "omni.sidero.dev/ready-to-use";
/** Present on a machine whose system is on a disk. */
export const LABEL_INSTALLED = "omni.sidero.dev/installed";
/** Architecture of the processors, for example `amd64`. */
export const LABEL_ARCH = "omni.sidero.dev/arch";
/** Maker of the processors, for example `intel`. */
export const LABEL_CPU = "omni.sidero.dev/cpu";
/** Number of processor cores. */
export const LABEL_CORES = "omni.sidero.dev/cores";
/** Memory, with a unit. */
export const LABEL_MEM = "omni.sidero.dev/mem";
/** Disk space, with a unit. */
export const LABEL_STORAGE = "omni.sidero.dev/storage";
/** Speed of the fastest network link that is up, with a unit. */
export const LABEL_NET = "omni.sidero.dev/net";
/** Kind of instance, on clouds. */
export const LABEL_INSTANCE = "omni.sidero.dev/instance";
/** Region, on clouds. */
export const LABEL_REGION = "omni.sidero.dev/region";
/** Zone, on clouds. */
export const LABEL_ZONE = "omni.sidero.dev/zone";
/** Platform that the machine runs on. */
export const LABEL_PLATFORM = "omni.sidero.dev/platform";
/** Version of the operating system. */
export const LABEL_TALOS_VERSION = "omni.sidero.dev/talos-version";
/** Present on a machine that refuses the server's credentials. */
export const LABEL_INVALID_STATE = "omni.sidero.dev/invalid-state";
/** Present on a machine that sends events. */
export const LABEL_REPORTING_EVENTS = "omni.sidero.dev/reporting-events";
/** On a copied resource: the machine's UUID. */
export const LABEL_MIRROR_MACHINE = "batuta.altlinux.org/machine";

// Annotations.

/** Freezes a cluster while present. */
export const ANNOTATION_CLUSTER_LOCKED = "omni.sidero.dev/cluster-locked";
/** Freezes a machine while present on its machine set node. */
export const ANNOTATION_MACHINE_LOCKED = "omni.sidero.dev/locked";
/** On a Link: only the machine with the right token may take it from here on. */
export const ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN =
  "siderolink.omni.sidero.dev/force-valid-node-unique-token";
/** On a Link: the machine came back without its token after a silence. */
export const ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN =
  "batuta.altlinux.org/reclaimed-without-node-token";
/** The Talos inside the image: of a TalosVersion, or on the options of a machine that was upgraded. */
export const ANNOTATION_TALOS_VERSION = "batuta.altlinux.org/talos-version";
/** On the Link of an installed machine that has long been away: when it is removed. */
export const ANNOTATION_FORGOTTEN_AT = "batuta.altlinux.org/forgotten-at";
/** On a Link: the WireGuard key that an operator has revoked. */
export const ANNOTATION_REVOKED_KEY = "batuta.altlinux.org/revoked-key";
/** On a Link: an operator has reset the node token, which opens the place no more. */
export const ANNOTATION_NODE_TOKEN_RESET = "batuta.altlinux.org/node-token-reset";
/** On a join token and its status: how many machines it lets in. */
export const ANNOTATION_MAX_USES = "batuta.altlinux.org/max-uses";
/** On a join token and its status: the only UUIDs that it lets in, with commas between them. */
export const ANNOTATION_FOR_MACHINES = "batuta.altlinux.org/for-machines";
/** On the status of a join token with a number of uses: how many of them are taken. */
export const ANNOTATION_USES = "batuta.altlinux.org/uses";
/** On the status of a join token: how many machines depend on it; its warnings name the first. */
export const ANNOTATION_DEPENDENTS = "batuta.altlinux.org/dependents";
/** On the use of a join token: the fingerprint of that token. */
export const LABEL_JOIN_TOKEN = "batuta.altlinux.org/join-token";
/** On an issued join token: it is or was the default, so that providers may have signed with it. */
export const LABEL_WAS_DEFAULT = "batuta.altlinux.org/was-default";
/** On a node token and its status: the WireGuard key of the boot that it was assigned to. */
export const ANNOTATION_NODE_TOKEN_KEY = "batuta.altlinux.org/node-token-key";
/** On a configuration status: the WireGuard key of the boot in which the machine got it. */
export const ANNOTATION_APPLIED_IN_BOOT = "batuta.altlinux.org/applied-in-boot";
/** On a configuration status: hash of a configuration that the machine may have got; nobody knows. */
export const ANNOTATION_APPLYING_SHA256 = "batuta.altlinux.org/applying-sha256";
/** Beside it: that configuration is on trial. The step, since when, for how long, which attempt. */
export const ANNOTATION_CONFIG_TRIAL = "batuta.altlinux.org/config-trial";
/** On a configuration status: hash and time of the last change, and below them its difference. */
export const ANNOTATION_LAST_CHANGE = "batuta.altlinux.org/last-change";
/**
 * On a configuration status: the machine could be told its new configuration now, and is not before
 * it has a slot. The value is `well` or `unwell`.
 */
export const ANNOTATION_WANTS_SLOT = "batuta.altlinux.org/wants-slot";
/**
 * On a configuration status: the number of the last slot that the machine gave back. It is told
 * nothing by that slot any more.
 */
export const ANNOTATION_RETURNED_SLOT = "batuta.altlinux.org/returned-slot";
/**
 * On a configuration status: the machine was told, or may have been, and is not back yet. The value is
 * empty, `skipped` when its user has locked it while it was away, and `lost` after a long time.
 */
export const ANNOTATION_SETTLING = "batuta.altlinux.org/settling";
/** On a configuration status: the WireGuard key of the boot in which the machine was reset. */
export const ANNOTATION_RESET_IN_BOOT = "batuta.altlinux.org/reset-in-boot";
/**
 * On a SchematicConfiguration of a machine that is not installed yet: hash of what its schematic was
 * made of; empty for one that was taken as the machine has it.
 */
export const ANNOTATION_SCHEMATIC_SHA256 = "batuta.altlinux.org/schematic-sha256";
/** On a SchematicConfiguration: hash of what users wished of the image when it was decided. */
export const ANNOTATION_SCHEMATIC_WISH = "batuta.altlinux.org/schematic-wish";
/** Beside it: the schematic that the machine came with, then earlier decisions as `wish=schematic`. */
export const ANNOTATION_EARLIER_SCHEMATICS = "batuta.altlinux.org/earlier-schematics";
/** Beside it: why the image that is wished cannot be had; the spec is still that of the one before. */
export const ANNOTATION_SCHEMATIC_ERROR = "batuta.altlinux.org/schematic-error";
/** On a MachineUpgrade: `version=talos` of the machine's last images with numbers of their own. */
export const ANNOTATION_EARLIER_IMAGES = "batuta.altlinux.org/earlier-images";
/** On a cluster, a machine set or its node: the ID of the schematic that images are made from. */
export const ANNOTATION_SCHEMATIC = "batuta.altlinux.org/schematic";
/** On a cluster, a machine set or its node: how long the drain before an upgrade may take. */
export const ANNOTATION_DRAIN_TIMEOUT = "batuta.altlinux.org/drain-timeout";
/** Beside it: `always`, or the version for which pods that stay longer go down with their node. */
export const ANNOTATION_REBOOT_ANYWAY = "batuta.altlinux.org/reboot-anyway";
/** On a cluster: a new value has failed upgrades tried again. */
export const ANNOTATION_UPGRADE_ATTEMPT = "batuta.altlinux.org/upgrade-attempt";
/** On an UpgradeRollout: the tickets of the machines that may begin, with spaces between them. */
export const ANNOTATION_ADMITTED = "batuta.altlinux.org/admitted";
/** On an UpgradeRollout: why no further machine begins. */
export const ANNOTATION_HELD_BY = "batuta.altlinux.org/held-by";
/** On an UpgradeRollout and the status of a health check: the moment that a run of its job is for. */
export const ANNOTATION_CHECK_ROUND = "batuta.altlinux.org/check-round";
/** On a configuration status: when the machine was last told to reset, and said yes. */
export const ANNOTATION_RESET_AT = "batuta.altlinux.org/reset-at";
/** On a configuration status of a machine that leaves: the step it is at, and since when. */
export const ANNOTATION_REMOVAL_STEP = "batuta.altlinux.org/removal-step";
/** On a session status: the WireGuard key of the boot that the session is with. */
export const ANNOTATION_SESSION_BOOT = "batuta.altlinux.org/session-boot";
/** On a machine's status in its cluster: why it is not ready, in its own words where it has any. */
export const ANNOTATION_NOT_READY_REASON = "batuta.altlinux.org/not-ready-reason";
/** On a machine's status in its cluster: it has been ready, so that it is not on its way up. */
export const ANNOTATION_WAS_READY = "batuta.altlinux.org/was-ready";
/** On a machine's status in its cluster: since when its API does not answer, in ms since the epoch. */
export const ANNOTATION_SILENT_SINCE = "batuta.altlinux.org/silent-since";
/** On the status of a control plane: `healthy`, or what is wrong with its member of etcd. */
export const ANNOTATION_ETCD_HEALTH = "batuta.altlinux.org/etcd-health";
/** On the result of an audit: the members without a machine that are still in etcd, and why. */
export const ANNOTATION_ETCD_STRAYS = "batuta.altlinux.org/etcd-strays";
/** On a configuration and on its machine's status: the host name that the configuration sets. */
export const ANNOTATION_HOSTNAME = "batuta.altlinux.org/hostname";
/** On a MachineStatusSnapshot: what the machine last said of a failure, until it runs. */
export const ANNOTATION_LAST_FAILURE = "batuta.altlinux.org/last-failure";
/** On a backup status: the store that it speaks of. */
export const ANNOTATION_BACKUP_STORE = "batuta.altlinux.org/backup-store";
/** On a backup status: when the last request was written that was taken up, in ms. */
export const ANNOTATION_BACKUP_REQUEST = "batuta.altlinux.org/backup-request";
/** On a rotation, and on secrets and configurations that were made for it: the step that it is in. */
export const ANNOTATION_ROTATION_STEP = "batuta.altlinux.org/rotation-step";
/** On a rotation: what it waits for. */
export const ANNOTATION_ROTATION_WAITS = "batuta.altlinux.org/rotation-waits";
/** On a rotation: the last request for a Talos authority that was taken up, and when, in ms. */
export const ANNOTATION_ROTATED_TALOS = "batuta.altlinux.org/rotated-talos";
/** The same for a Kubernetes authority. */
export const ANNOTATION_ROTATED_KUBERNETES = "batuta.altlinux.org/rotated-kubernetes";
/** On a taint: when credentials last left the server, in ms. */
export const ANNOTATION_LAST_ISSUED = "batuta.altlinux.org/last-issued";
/** On a bootstrap status: the machines that may hold data of etcd, with commas between them. */
export const ANNOTATION_ETCD_MACHINES = "batuta.altlinux.org/etcd-machines";
/** On a Link: the name of the machine's way over gRPC, empty for UDP; packets are admitted by it. */
export const LABEL_VIRTUAL_ENDPOINT = "batuta.altlinux.org/virtual-endpoint";
