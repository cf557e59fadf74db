#!/usr/bin/perl
# SPDX-License-Identifier: Apache-2.0
#
# Records and files from Perl, with the stock Thrift library (Debian: libthrift-perl).
#
#   thrift -r --gen perl /usr/share/metaring/thrift/files.thrift
#   perl -I gen-perl stock_client.pl HOST PORT CA CERT KEY KEYSPACE VOLUME PATH
use strict;
use warnings;

use Thrift::BinaryProtocol;
use Thrift::FramedTransport;
use Thrift::SSLSocket;

BEGIN {
    # The generated server code, which is not used here, declares $request twice.
    local $SIG{__WARN__} = sub { warn @_ unless $_[0] =~ /masks earlier declaration/ };
    require Types;
    require Metaring::Types;
    require Metaring::Files;
}

die "usage: $0 HOST PORT CA CERT KEY KEYSPACE VOLUME PATH\n" unless @ARGV == 8;
my ($host, $port, $ca, $cert, $key, $keyspace, $volume, $path) = @ARGV;

# Without `ca` the library does not verify the node's certificate.
my $socket = Thrift::SSLSocket->new({
    host => $host, port => $port, ca => $ca, cert => $cert, key => $key, version => 'TLSv1_3',
    sendTimeout => 60_000, recvTimeout => 60_000});
my $transport = Thrift::FramedTransport->new($socket);
# The service Files includes the methods of Kv. Any node answers all of them.
my $client = Metaring::FilesClient->new(Thrift::BinaryProtocol->new($transport));

eval {
    $transport->open();

    my $records = Target->new({keyspace => $keyspace});
    for my $name (qw(ada bob eve)) {
        $client->put(PutRequest->new({target => $records, key => "user/$name", value => uc $name}));
    }
    my $scan = ScanRequest->new({target => $records, start_key => 'user/', limit => 2});
    do {
        my $page = $client->scan($scan);
        print "$_->{key} = $_->{record}{value}\n" for @{$page->{items} // []};
        $scan->{cursor} = $page->{cursor};
    } while (defined $scan->{cursor});

    my %file = (target => Target->new({keyspace => $volume}), path => $path);
    my $stat = $client->file_stat(Metaring::FileStatRequest->new({%file}))->{stat};
    printf "%s: mode %o, %d bytes\n", $path, $stat->{mode}, $stat->{size};
    # This fails with ESTALE if the file has changed since the stat.
    $client->file_set_xattr(Metaring::FileSetXattrRequest->new(
        {%file, name => 'user.seen-by', value => 'perl', if_version => $stat->{version}}));
    my $xattr = $client->file_get_xattr(
        Metaring::FileGetXattrRequest->new({%file, name => 'user.seen-by'}));
    print "user.seen-by = $xattr->{value}\n";

    $transport->close();
    1;
} or do {
    my $error = $@;
    die $error unless ref $error;
    my $errno = $error->{error_number} ? " (errno $error->{error_number})" : '';
    die "$error->{message}$errno\n";
};
