dnl Deliver directly to the Covey node that has the recipient's mailbox.
dnl Include either this file or node.m4 at the end of sendmail.mc.
LOCAL_CONFIG
# Covey's domains. Accept their mail from any client (R), without a DNS lookup (P).
C{Covey} example.org
CR example.org
CP example.org
Kmailbox socket -T<TMPF> unix:/run/covey/socketmap.sock
Ktransport socket -T<TMPF> unix:/run/covey/socketmap.sock

LOCAL_RULE_0
# Do not require senders to have a mailbox; scripts and web applications often do not.
R$+ < @ $={Covey} . >	$: <$&{addr_type}> $1 < @ $2 . >
R<e s> $+		$#covey $@ [127.0.0.1] $: $1
# Reject unknown recipients instead of accepting and bouncing. If the node does not
# respond, accept and queue the message.
R<$*> $+ < @ $={Covey} . >	$: $2 < @ $3 . > $| $( mailbox $2 @ $3 $: <NONE> $)
R$* $| <NONE>		$#error $@ 5.1.1 $: "550 No such user here"
# lmtp:inet:[192.0.2.7]:24
R$+ < @ $+ . > $| $*	$: $1 < @ $2 . > $| $( transport $1 @ $2 $)
R$+ $| lmtp : inet : $+ : $-	$#covey $@ $2 $: $1
R$+ $| $*		$#covey $@ [127.0.0.1] $: $1

MAILER_DEFINITIONS
Mcovey,	P=[IPC], F=lsDFMnqXzm, S=EnvFromSMTP/HdrFromSMTP, R=EnvToSMTP/HdrFromSMTP, E=\r\n,
	T=DNS/RFC822/SMTP, A=TCP $h 24
