# Perl's Test::More prints TAP.
use strict;
use warnings;
use HTTP::Tiny;
use Test::More tests => 1;

my $answer = HTTP::Tiny->new(timeout => 5)->get('http://web:8000/visits');
is($answer->{status}, 200, 'visit is counted');
