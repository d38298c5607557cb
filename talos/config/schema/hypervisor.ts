// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Field table: virtual machines. `schema.ts` explains the notation.
 *
 * @module
 */

/** Types and their fields, in the order in which Talos prints them. */
export const HYPERVISOR_FIELDS = `
ContentLibraryConfig@15 apiVersion?:str kind:str name:str backing:ContentLibraryBacking
ContentLibraryBacking volume:str
VirtualMachineConfig@15 apiVersion?:str kind:str name:str profile?:*str powerState:%VmPowerState
  cpu:VmCPU memory:VmMemory firmware:VmFirmware disks?:[VmDisk]#name console?:VmConsole
  networking?:VmNetworking guest?:VmGuest video?:VmVideo
VmCPU count:uint32 limit?:str topology?:VmTopology slice?:str
VmTopology sockets?:*uint32 cores?:*uint32 threads?:*uint32 pinning?:VmPinning
VmPinning vcpus?:=[VmPin] emulator?:str
VmPin vcpu:uint32 cpus:str
VmMemory size:byteSize ballooning?:*VmSwitch numa?:*VmNUMA
VmSwitch enabled?:*bool
VmNUMA mode?:%VmNumaMode nodes:str
VmFirmware type:%VmFirmwareType secureBoot?:VmSwitch
VmDisk name:str pool?:str size?:byteSize format?:%VmDiskFormat bus?:%VmDiskBus type?:%VmDiskType
  bootOrder?:uint32 provision:VmDiskProvision
VmDiskProvision blank?:*VmDiskBlank fromImage?:*VmDiskFromImage
VmDiskBlank
VmDiskFromImage library:str file:str digest?:str
VmConsole serial?:VmSwitch vnc?:VmSwitch
VmNetworking interfaces?:=[VmInterface]
VmInterface name:str link:str hardwareAddr?:mac trustGuestRxFilters?:*bool
  attachment?:%VmAttachment
VmGuest cloudInit?:*VmCloudInit agent?:*VmSwitch
VmCloudInit pool:str metaData?:str userData?:str networkConfig?:str
VmVideo model?:str vramMiB?:uint32
VirtualMachineProfileConfig@15 apiVersion?:str kind:str name:str machine:str cpu:VmProfileCPU
  timers?:VmTimers
VmProfileCPU mode:%VmCpuMode model?:str fallback?:str features?:[VmCPUFeature]
VmCPUFeature name:str policy:%VmCpuFeaturePolicy
VmTimers hpet?:VmSwitch rtc?:VmRTC pit?:VmPIT
VmRTC tickPolicy?:%VmRtcTickPolicy
VmPIT tickPolicy?:%VmPitTickPolicy
`;
