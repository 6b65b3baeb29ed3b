"""Arranges a meeting with python3-caldav. Arguments: the server's URL, two colleagues and their password.
The first may edit the calendars of the second."""
import sys
import time
import warnings

import caldav

warnings.simplefilter("ignore")  # the certificate is self-signed
url, first, second, password = sys.argv[1:]
TIMES = ["DTSTAMP:20260101T000000Z", "DTSTART:20900105T100000Z", "DTEND:20900105T110000Z"]


def login(user):
    return caldav.DAVClient(url + "/dav/", username=user, password=password, ssl_verify_cert=False).principal()


def calendar(*lines):
    return "\r\n".join(["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", *lines, "END:VCALENDAR", ""])


def event(uid, *lines):
    return calendar("BEGIN:VEVENT", f"UID:{uid}", *TIMES, *lines, "END:VEVENT")


def notification(principal):
    for _ in range(300):
        for item in principal.schedule_inbox().get_items():
            return item
        time.sleep(0.1)
    raise TimeoutError("the inbox stays empty")


host, guest = login(first), login(second)
own, shared = host.calendars()
own.save_with_invites(event("plan@example.org", "SUMMARY:Plan"), [guest.get_vcal_address()])
invitation = notification(guest)
invitation.accept_invite()
invitation.delete()
assert "METHOD:REPLY" in notification(host).data
assert own.event_by_uid("plan@example.org").vobject_instance.vevent.attendee.partstat_param == "ACCEPTED"

query = calendar("METHOD:REQUEST", "BEGIN:VFREEBUSY", "UID:query", *TIMES,
                 f"ORGANIZER:mailto:{first}", f"ATTENDEE:mailto:{second}", "END:VFREEBUSY")
busy = host.client.post(host.schedule_outbox().url, query, {"Content-Type": "text/calendar"})
assert "FBTYPE=BUSY:20900105T100000Z" in str(busy.raw), busy.raw

guest.calendars()[0].save_event(event("private", "SUMMARY:Doctor", "CLASS:PRIVATE"))
shared.save_event(event("added", "SUMMARY:Added"))
shared.save_event(event("deleted")).delete()
for seen, want in (shared, ["Added", "Busy", "Plan"]), (guest.calendars()[0], ["Added", "Doctor", "Plan"]):
    got = sorted(e.vobject_instance.vevent.summary.value for e in seen.events())
    assert got == want, got
