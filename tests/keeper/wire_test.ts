// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import assert from "node:assert/strict";
import { type DescField, ScalarType } from "@bufbuild/protobuf";
import { file_soul_keeper } from "../../proto/gen/soul/keeper_pb.ts";

/** The protocol of released agents. Add to the protocol freely, but never change these entries. */
const RELEASED = `
soulstack.keeper.v1.Keeper Ping:unary:PingRequest:PingReply
soulstack.keeper.v1.Keeper Bootstrap:unary:BootstrapRequest:BootstrapReply
soulstack.keeper.v1.Keeper EventStream:bidi_streaming:FromSoul:FromKeeper
BootstrapRequest sid=1:string bootstrap_token=2:string csr_pem=3:bytes soul_version=4:string
BootstrapReply certificate_pem=1:bytes ca_chain_pem=2:bytes not_after=3:Timestamp kid=4:string
Hello sid_echo=1:string soul_version=2:string capabilities=3:string[] process=100:string
HelloReply session_id=1:string kid=2:string server_time=3:Timestamp
WardRoster active=1:ActiveApply[]
ActiveApply apply_id=1:string attempt=2:int32 passage=100:int32
SeedRotationRequest csr_pem=1:bytes
SeedRotationReply certificate_pem=1:bytes ca_chain_pem=2:bytes not_after=3:Timestamp
Receipt apply_id=1:string passage=2:int32
FromKeeper hello_reply=1:HelloReply apply_request=2:ApplyRequest cancel_apply=3:CancelApply
FromKeeper seed_rotation_reply=4:SeedRotationReply receipt=100:Receipt
FromSoul hello=1:Hello task_event=2:TaskEvent run_result=3:RunResult
FromSoul soulprint_report=4:SoulprintReport seed_rotation_request=5:SeedRotationRequest
FromSoul ward_roster=8:WardRoster
ApplyRequest apply_id=1:string tasks=2:RenderedTask[] trace_context=3:string attempt=4:int32
ApplyRequest dry_run=5:bool passage=6:int32
RenderedTask name=1:string module=2:string params=3:Struct no_log=4:bool timeout=5:string
RenderedTask onchanges_idx=6:int32[] onfail_idx=12:int32[] when=7:string changed_when=8:string
RenderedTask failed_when=9:string until=11:string register=13:string retry_count=14:int32
RenderedTask retry_delay=15:string plan_index=16:int32 changed_verdict=100:Verdict
RenderedTask failed_verdict=101:Verdict no_diff=102:bool
Verdict VERDICT_UNSPECIFIED=0 VERDICT_ALWAYS=1 VERDICT_NEVER=2
CancelApply apply_id=1:string reason=2:string
TaskEvent apply_id=1:string task_idx=2:int32 status=3:TaskStatus register_data=4:Struct
TaskEvent error=5:TaskError no_log=6:bool passage=7:int32 plan_index=8:int32 changes=100:string[]
TaskEvent diff=101:string unpredictable=102:string warnings=103:string[] duration_ms=104:double
TaskError code=1:string message=2:string module=3:string
TaskStatus TASK_STATUS_UNSPECIFIED=0 TASK_STATUS_OK=1 TASK_STATUS_CHANGED=2 TASK_STATUS_FAILED=3
TaskStatus TASK_STATUS_TIMED_OUT=4 TASK_STATUS_SKIPPED=5 TASK_STATUS_CANCELLED=6
RunResult apply_id=1:string status=2:RunStatus attempt=4:int32 passage=5:int32
RunStatus RUN_STATUS_UNSPECIFIED=0 RUN_STATUS_SUCCESS=1 RUN_STATUS_FAILED=2 RUN_STATUS_CANCELLED=3
RunStatus RUN_STATUS_ERROR_LOCKED=4
SoulprintReport collected_at=1:Timestamp typed_facts=3:SoulprintFacts
SoulprintFacts sid=1:string hostname=2:string os=3:OsFacts kernel=4:KernelFacts cpu=5:CpuFacts
SoulprintFacts memory=6:MemoryFacts network=7:NetworkFacts
OsFacts family=1:string distro=2:string version=3:string codename=4:string arch=5:string
OsFacts pkg_mgr=6:string init_system=7:string
KernelFacts version=1:string release=2:string
CpuFacts count=1:int32 model=2:string vendor=3:string
MemoryFacts total_mb=1:int64 available_mb=2:int64 swap_mb=3:int64
NetworkFacts primary_ip=1:string fqdn=2:string interfaces=3:NetworkInterface[]
NetworkInterface name=1:string ipv4=2:string[] ipv6=3:string[] mac=4:string mtu=5:int32
`;

function describe({ name, number, message, enum: values, scalar, fieldKind }: DescField): string {
  const type = message?.name ?? values?.name ?? ScalarType[scalar ?? 0]?.toLowerCase();
  return `${name}=${number}:${type}${fieldKind === "list" ? "[]" : ""}`;
}

Deno.test("the protocol keeps every method, field and value that released agents use", () => {
  const { services, messages, enums } = file_soul_keeper;
  const current = new Set([
    ...services.flatMap(({ typeName, methods }) =>
      methods.map(({ name, methodKind, input, output }) =>
        `${typeName} ${name}:${methodKind}:${input.name}:${output.name}`
      )
    ),
    ...messages.flatMap(({ name, fields }) => fields.map((field) => `${name} ${describe(field)}`)),
    ...enums.flatMap(({ name, values }) =>
      values.map((each) => `${name} ${each.name}=${each.number}`)
    ),
  ]);
  const released = RELEASED.trim().split("\n").flatMap((line) => {
    const [owner, ...entries] = line.split(" ");
    return entries.map((entry) => `${owner} ${entry}`);
  });
  assert.deepEqual(released.filter((entry) => !current.has(entry)), []);
});
