// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Field table: containers outside Kubernetes. `schema.ts` explains the notation.
 *
 * @module
 */

/** Types and their fields, in the order in which Talos prints them. */
export const CONTAINER_FIELDS = `
ContainerConfig@14 apiVersion?:str kind:str name:str image:str entrypoint?:=[str] args?:=[str]
  workingDir?:str runAs?:*ContainerRunAs environment?:[str] mounts?:[ContainerMount]
  devices?:[ContainerDevice]@15 security?:*ContainerSecurity network?:*ContainerNetwork
  resources?:*ContainerResources dependsOn?:*ContainerDependsOn lifecycle?:*ContainerLifecycle@15
ContainerRunAs uid?:*uint32 gid?:*uint32
ContainerMount volume?:*VolumeMount@15 userVolume?:*VolumeMount tmpfs?:*TmpfsMount
  hostPath?:*HostPathMount
VolumeMount name:str destination:str options?:[str]
TmpfsMount destination:str size?:str options?:[str]
HostPathMount source:str destination:str options?:[str]
ContainerDevice rawVolume?:*RawVolumeDevice
RawVolumeDevice name:str destination:str
ContainerSecurity profile?:str capabilities?:*ContainerCapabilities machinedAccess?:bool
  seccompProfile?:=*ContainerSeccomp@15 readOnlyRootFS?:*bool@15
ContainerCapabilities add?:[str] drop?:[str]
ContainerSeccomp~ type?:str localhostProfile?:str
ContainerNetwork mode?:str
ContainerResources limits?:*ContainerResourceLimits
ContainerResourceLimits cpu?:str memory?:str swap?:str@15
ContainerDependsOn paths?:[str] network?:[str]@15 networks?:[str] time?:*bool
  containers?:[ContainerDependency]
ContainerDependency~~ name:str@15 condition?:str@15
ContainerLifecycle dependsOn?:*ContainerDependsOn healthCheck?:=*ContainerHealthCheck
  stopTimeout?:*duration restart?:*ContainerRestart
ContainerHealthCheck tcp?:*ContainerTCPCheck http?:*ContainerHTTPCheck grpc?:*ContainerGRPCCheck
  initialDelay?:duration interval?:duration timeout?:duration failureThreshold?:uint32
ContainerTCPCheck port:uint16
ContainerHTTPCheck port:uint16 path?:str
ContainerGRPCCheck port:uint16 service?:str
ContainerRestart policy?:str maxRetries?:*int delay?:*duration maxDelay?:*duration
`;
