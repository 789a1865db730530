// The application's own axios instance, for examples/form/axios.js. It renews its token after a 401.
import axios from "axios";

let token = "first";
export const readToken = () => token;
export const http = axios.create();

http.interceptors.request.use((request) => {
  request.headers.Authorization = `Bearer ${token}`;
  return request;
});
http.interceptors.response.use(undefined, async (error) => {
  if (error.response?.status !== 401) throw error;
  token = (await axios.get("/token")).data;
  return http.request(error.config);
});
