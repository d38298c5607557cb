// SPDX-License-Identifier: AGPL-3.0-or-later

/** The applications and their client. They need only the Perl of the kubelet's image. @module */

/** The client's rate for each application. */
export const REQUESTS_PER_SECOND = 2;

/** A connection that takes longer has failed, and a whole request is slow. */
export const SLOW_SECONDS = 4;

/**
 * A request that takes longer has failed. A DNS query can get lost when a CoreDNS pod exits, and the
 * resolver repeats it after five seconds.
 */
const TIMEOUT_SECONDS = 8;

/** The command that runs a script. */
export function perl(script: string, ...args: readonly string[]): string[] {
  return ["perl", "-MIO::Socket::IP", "-MPOSIX", "-e", script, ...args];
}

/** Returns the first word of the response, or nothing. The body takes several packets. */
const GET = String.raw`
sub get {
  my $server = IO::Socket::IP->new(@_) or return;
  print $server "GET / HTTP/1.0\r\n\r\n";
  local $/;
  return readline($server) =~ m{^HTTP/1.0 200 .*?\r\n\r\n(\S+) x{4096}}s ? $1 : undef;
}`;

/**
 * Answers with the name of its pod, or of the first pod that used the file `DATA`. As PID 1 it
 * ignores SIGTERM, so it answers until its endpoint is removed.
 *
 * With `ELECTION`, a replica takes the lead when that Service has no endpoint, and gives it up when
 * a replica with a lower name answers there.
 */
export const SERVER: string = GET + String.raw`
$SIG{PIPE} = $SIG{CHLD} = "IGNORE";
sleep $ENV{START_SECONDS} if $ENV{START_SECONDS};
my $name = $ENV{HOSTNAME};
if ($ENV{DATA}) {
  open my $file, "+>>", $ENV{DATA} or die $!;
  print $file $name unless -s $file;
  seek $file, 0, 0;
  $name = readline $file;
}
if ($ENV{ELECTION} and not fork) {
  for (sleep 5;; sleep 2) {
    my $leader = get(PeerAddr => $ENV{ELECTION}, Timeout => 2);
    if ($leader) { rmdir "/tmp/leads" if $leader lt $name }
    elsif ($! == ECONNREFUSED) { mkdir "/tmp/leads" }
  }
}
if ($ENV{UDP_PORT} and not fork) {
  my $socket = IO::Socket::IP->new(LocalHost => "0.0.0.0", LocalPort => $ENV{UDP_PORT}, Proto => "udp") or die $@;
  while (1) { my $peer = recv $socket, my $query, 64, 0; send $socket, $name, 0, $peer }
}
sub works {
  return -d "/tmp/leads" if $ENV{ELECTION};
  return 1 unless $ENV{DATABASE};
  my $database = IO::Socket::IP->new(PeerAddr => $ENV{DATABASE}, Timeout => 2);
  return $database && readline $database;
}
my $server = IO::Socket::IP->new(LocalPort => $ENV{PORT}, Listen => 64, ReuseAddr => 1) or die $@;
while (1) {
  my $client = $server->accept or next;
  next if $ENV{DATABASE} and fork // 1;
  $client->sockopt(Socket::SO_RCVTIMEO, pack "l!l!", 1, 0);
  1 while readline($client) =~ /\S/;
  print $client works() ? "HTTP/1.0 200 OK\r\n\r\n$name " . "x" x 4096 : "HTTP/1.0 503 Unavailable\r\n\r\n";
  _exit 0 if $ENV{DATABASE};
}`;

/**
 * Calls each argument, `NAME,PROTOCOL,ADDRESS…`. It tries each address once, as a load balancer
 * does, so a request to one address is never repeated. Every line of output has the running totals.
 * Several processes take turns, so a request that hangs delays no other.
 */
export const CLIENT: string = GET + String.raw`
$| = 1;
sub ask {
  my $server = IO::Socket::IP->new(@_, Proto => "udp") or return;
  syswrite $server, "query";
  vec(my $readable, fileno $server, 1) = 1;
  return select($readable, undef, undef, 1) && sysread $server, my $answer, 64;
}
sub now { (POSIX::times)[0] / sysconf(_SC_CLK_TCK) }
sub call {
  my ($protocol, @addresses) = @_;
  for (@addresses) {
    my @options = (PeerAddr => $_, Timeout => ${SLOW_SECONDS} / @addresses, LocalHost => $ENV{SOURCE});
    return 1 if $protocol eq "udp" ? ask(@options) : get(@options);
  }
  return 0;
}
$SIG{ALRM} = sub { die "timeout\n" };
$SIG{PIPE} = "IGNORE";
pipe my $results, my $report or die $!;
for my $turn (1 .. ${TIMEOUT_SECONDS * REQUESTS_PER_SECOND}) {
  for (@ARGV) {
    next if fork // die $!;
    close $results;
    my ($name, @target) = split /,/;
    for (my $due = now() + $turn / ${REQUESTS_PER_SECOND};;) {
      select undef, undef, undef, $due - now();
      my $works = eval { alarm ${TIMEOUT_SECONDS}; my $works = call(@target); alarm 0; $works };
      warn "$name has failed: ", ($@ || $!) =~ s/\n//r, "\n" unless $works;
      my $result = !$works ? "failed" : now() - $due > ${SLOW_SECONDS} ? "slow" : "ok";
      syswrite $report, "$name $result\n" or _exit 0;
      do { $due += ${TIMEOUT_SECONDS} } while $due < now() - 1;
    }
  }
}
my ($run, $count, %requests, %failed, %slow) = int rand 1e9;
while (my ($name, $result) = split " ", readline $results) {
  $requests{$name}++;
  $failed{$name} += $result eq "failed";
  $slow{$name} += $result eq "slow";
  next if ++$count % @ARGV;
  print "requests $run", map(" $_=$failed{$_}/$requests{$_}/$slow{$_}", sort keys %requests), "\n" or exit;
}`;
