"""Uses a calendar with python3-caldav. Arguments: the server's URL, a user and a password."""
import re
import sys
import warnings
from datetime import datetime, timezone

import caldav
from caldav.elements import dav, ical

warnings.simplefilter("ignore")  # the certificate is self-signed
url, user, password = sys.argv[1:]


def expect(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def entry(kind, uid, *lines):
    return "\r\n".join([
        "BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", f"BEGIN:{kind}", f"UID:{uid}",
        "DTSTAMP:20260101T000000Z", f"SUMMARY:{uid}", *lines, f"END:{kind}", "END:VCALENDAR", ""])


def values(name, objects):
    return sorted(v for o in objects for v in re.findall(rf"^{name}\b.*:(\S+)", o.data, re.M))


def day(month, number):
    return datetime(2026, month, number, tzinfo=timezone.utc)


client = caldav.DAVClient(url + "/.well-known/caldav", username=user, password=password, ssl_verify_cert=False)
principal = client.principal()
expect(len(principal.calendars()), 1)

work = principal.make_calendar(name="Büro")
work.set_properties([ical.CalendarColor("#FF8800")])
expect(work.get_property(dav.DisplayName()), "Büro")
expect(work.get_property(ical.CalendarColor()), "#FF8800")
expect(len(principal.calendars()), 2)

# Daylight saving time starts on March 29.
work.save_event(entry("VEVENT", "weekly", "DTSTART;TZID=Europe/Berlin:20260105T100000", "DURATION:PT1H",
                      "RRULE:FREQ=WEEKLY", "EXDATE;TZID=Europe/Berlin:20260316T100000"))
once = work.save_event(entry("VEVENT", "once@example.org", "DTSTART:20260203T100000Z", "DTEND:20260203T110000Z"))
expect(values("UID", work.date_search(day(2, 1), day(2, 8), expand=False)), ["once@example.org", "weekly"])
expect(work.date_search(day(3, 15), day(3, 18), expand=False), [])
expect(values("DTSTART", work.date_search(day(3, 15), day(4, 1), expand=True)), ["20260323T090000Z", "20260330T080000Z"])
expect(values("UID", [work.event_by_uid("once@example.org")]), ["once@example.org"])

work.save_todo(entry("VTODO", "taxes", "DUE:20260531T120000Z", "STATUS:NEEDS-ACTION"))
milk = work.save_todo(entry("VTODO", "milk"))
expect(values("UID", work.todos()), ["milk", "taxes"])
milk.complete()
expect(values("UID", work.todos()), ["taxes"])
expect(values("UID", work.todos(include_completed=True)), ["milk", "taxes"])
expect(len(work.events()), 2)

mirror = work.objects(load_objects=True)
expect(len(list(mirror)), 4)
expect(mirror.sync(), ([], []))
once.data = once.data.replace("SUMMARY:once@example.org", "SUMMARY:edited")
once.save()
milk.delete()
updated, deleted = mirror.sync()
expect(values("SUMMARY", updated), ["edited"])
expect(len(deleted), 1)
expect(values("UID", mirror), ["once@example.org", "taxes", "weekly"])

work.delete()
expect(len(principal.calendars()), 1)
