FROM box:1 AS chosen
ARG GREETING
ENV SAY=$GREETING
COPY page /data/page

FROM chosen
ENV SAY=wrong
