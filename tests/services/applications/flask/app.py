"""A Flask application that uses what such applications commonly do."""

import asyncio
import hashlib
import os
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from flask import Flask, Response, redirect, render_template, request, session
from werkzeug.security import generate_password_hash

app = Flask(__name__)
app.secret_key = os.environ["SECRET_KEY"]
os.makedirs("data", exist_ok=True)
database = sqlite3.connect("data/shop.db", isolation_level=None)
database.execute("create table if not exists tickets (number integer primary key)")
count = 0


@app.get("/count")
def next_count():
    global count
    count += 1
    return str(count)


@app.post("/ticket")
def ticket():
    number = database.execute("insert into tickets default values").lastrowid

    def lines():
        for _ in range(5):
            yield f"ticket {number}\n"
            time.sleep(0.01)

    return Response(lines())


@app.get("/page/<name>")
def page(name):
    session["name"] = name
    return render_template("page.html", name=name)


@app.post("/echo")
def echo():
    return request.get_data()


@app.get("/who")
def who():
    return f"{request.remote_addr} {request.scheme}"


@app.get("/moved")
def moved():
    response = redirect("/count")
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return response


@app.get("/empty")
def empty():
    return "", 204


@app.get("/large")
def large():
    return b"x" * (20 << 20)


@app.get("/events")
def events():
    pause = float(request.args.get("pause", 0.05))

    def ticks():
        while True:
            yield "data: tick\n\n"
            time.sleep(pause)

    return Response(ticks(), mimetype="text/event-stream")


@app.get("/spin")
def spin():
    def pieces():
        yield next_count().ljust(8)
        time.sleep(0.05)
        while True:
            print("still here", flush=True)
            sum(range(1_000_000))

    return Response(pieces())


@app.get("/slow-cleanup")
def slow_cleanup():
    def pieces():
        yield next_count().ljust(8)
        try:
            time.sleep(0.05)
            while True:
                pass
        finally:
            end = time.monotonic() + 2
            while time.monotonic() < end:
                pass

    return Response(pieces())


@app.get("/fail")
def fail():
    raise ValueError("on purpose")


@app.get("/hash")
def password_hash():
    return hashlib.pbkdf2_hmac("sha256", b"sesame", b"salt", 20_000, 40).hex()


@app.get("/concurrent")
def concurrent():
    assert not threading.Event().wait(0.01)
    with ThreadPoolExecutor() as pool:
        return asyncio.run(asyncio.sleep(0.01, "".join(pool.map(str, range(3)))))


@app.get("/werkzeug")
def default_hash():
    return generate_password_hash("sesame")


@app.get("/compute/<int:seconds>")
def compute(seconds):
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        sum(range(1000))
    return next_count()
